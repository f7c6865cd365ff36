package plot

import (
	"fmt"
	"math"
	"strconv"

	"github.com/gorun-ml/gorun/internal/text/bytesize"
)

// An Axis describes the x or y axis of a chart.
type Axis struct {
	Name string
	Unit Unit
	Log  bool
	// The axis always includes From and To, unless both are 0.
	From, To float64
}

// A Unit determines how an axis formats its values and places its ticks.
type Unit uint8

// The units.
const (
	Number  Unit = iota // 1 10 100; or 0.2 0.4
	Bytes               // 1 KiB 32 KiB 1 MiB, with ticks at powers of two
	Micros              // microseconds, as 1 µs 1 ms 1 s
	Percent             // a fraction, shown as a percentage
	Powers              // 1 2 4 8, with ticks at powers of two
	Count               // 500 20k 1.5M
)

// Largest is the largest absolute value that a chart can plot.
const Largest = 1e300

// A scale maps the data values on one axis to positions in the drawing, and holds the axis's ticks.
type scale struct {
	log      bool
	lo, hi   float64
	from, to float64 // pixels
	ticks    []tick
}

type tick struct {
	value float64
	name  string
}

func (s scale) at(v float64) float64 {
	if s.log {
		return s.from + (s.to-s.from)*(math.Log(v)-math.Log(s.lo))/(math.Log(s.hi)-math.Log(s.lo))
	}
	return s.from + (s.to-s.from)*(v-s.lo)/(s.hi-s.lo)
}

// scale returns a scale for this axis that covers all of the values and spans the two given pixel positions.
func (a Axis) scale(values []float64, from, to float64) (scale, error) {
	s := scale{log: a.Log, lo: math.Inf(1), hi: math.Inf(-1), from: from, to: to}
	if a.From != 0 || a.To != 0 {
		s.lo, s.hi = a.From, a.To
	}
	for _, v := range values {
		if math.IsNaN(v) || math.Abs(v) > Largest || a.Log && v <= 0 {
			return s, fmt.Errorf("plot: %s: can't draw %v", a.Name, v)
		}
		s.lo, s.hi = min(s.lo, v), max(s.hi, v)
	}
	if a.Log {
		base := 10.
		if a.Unit == Bytes || a.Unit == Powers {
			base = 2
		}
		a.decades(&s, base)
		return s, nil
	}
	a.steps(&s)
	return s, nil
}

// decades sets the range and ticks of a logarithmic scale. The ticks, about a dozen at most, are at powers of base.
func (a Axis) decades(s *scale, base float64) {
	first, last := int(math.Floor(math.Log(s.lo)/math.Log(base)+1e-9)), int(math.Ceil(math.Log(s.hi)/math.Log(base)-1e-9))
	if first == last {
		last++
	}
	s.lo, s.hi = math.Pow(base, float64(first)), math.Pow(base, float64(last))
	every := 1
	for (last-first)/every > 13 {
		every++
	}
	for n := first; n <= last; n += every {
		v := math.Pow(base, float64(n))
		s.ticks = append(s.ticks, tick{v, a.Unit.text(v)})
	}
}

// steps sets the range and ticks of a linear scale. It places five to ten ticks at round numbers.
func (a Axis) steps(s *scale) {
	if s.lo > 0 && s.lo < s.hi/2 || s.lo == s.hi {
		s.lo = min(0, s.lo)
	}
	if size := max(-s.lo, s.hi); s.hi-s.lo < size/200 { // tick labels have only four digits
		s.lo, s.hi = s.lo-size/100, s.hi+size/100
	}
	if s.hi-s.lo < 1/Largest {
		s.hi = s.lo + 1
	}
	step := math.Pow(10, math.Floor(math.Log10(s.hi-s.lo)))
	for _, part := range []float64{1, .5, .2, .1} {
		if (s.hi-s.lo)/(step*part) >= 5 {
			step *= part
			break
		}
	}
	s.lo, s.hi = step*math.Floor(s.lo/step+1e-9), step*math.Ceil(s.hi/step-1e-9)
	for n := math.Round(s.lo / step); n <= math.Round(s.hi/step); n++ {
		s.ticks = append(s.ticks, tick{n * step, a.Unit.text(n*step + 0)})
	}
}

// text formats a value in this unit.
func (u Unit) text(v float64) string {
	switch u {
	case Bytes:
		return Size(int64(v))
	case Micros:
		switch {
		case v >= 1e6:
			return short(v/1e6) + " s"
		case v >= 1e3:
			return short(v/1e3) + " ms"
		}
		return short(v) + " µs"
	case Count:
		switch {
		case v >= 1e6:
			return short(v/1e6) + "M"
		case v >= 1e4:
			return short(v/1e3) + "k"
		}
	case Percent:
		return short(100*v) + " %"
	case Powers:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return short(v)
}

// short formats v with at most four significant digits.
func short(v float64) string { return strconv.FormatFloat(v, 'g', 4, 64) }

// Size formats a number of bytes in binary units: 4 B, 64 KiB.
func Size(bytes int64) string {
	return bytesize.Binary(bytes, bytesize.FourDigits)
}
