package runs

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
)

// maxPoints limits the length of a curve. A long run has between maxPoints/2 and maxPoints points.
const maxPoints = 512

// A Point is one point of a metric's downsampled [Curve]. Its Value is the mean of Count consecutive values.
type Point struct {
	Step    int     // step of the last value
	Seconds float64 // from the job's start to that step
	Value   float64
	Count   int
}

// MarshalJSON encodes p as [step, seconds, value, count], with the value at float32 precision.
func (p Point) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "[%d,%.3f,%.7g,%d]", p.Step, p.Seconds, p.Value, p.Count), nil
}

// UnmarshalJSON decodes the output of MarshalJSON.
func (p *Point) UnmarshalJSON(data []byte) error {
	if err := json.Unmarshal(data, &[]any{&p.Step, &p.Seconds, &p.Value, &p.Count}); err != nil {
		return err
	}
	if p.Count < 1 || p.Step < 0 || p.Seconds < 0 || p.Seconds > 1e9 {
		return fmt.Errorf("%s is not a valid curve point", data)
	}
	return nil
}

// with merges p and the following point into one, whose value is their weighted mean and whose position is that of
// next.
func (p Point) with(next Point) Point {
	share := float64(next.Count) / float64(p.Count+next.Count)
	next.Value, next.Count = p.Value*(1-share)+next.Value*share, p.Count+next.Count
	return next
}

// A Curve holds a metric's points in step order. Neighboring points are merged whenever there are too many.
type Curve []Point

// add appends p, which must belong to a later step than all points of c, and downsamples the curve as necessary.
func (c Curve) add(p Point) Curve {
	if n := len(c); n > 1 && c[n-1].Count < c[n-2].Count {
		c[n-1] = c[n-1].with(p)
		return c
	}
	return append(c, p).thinned(maxPoints)
}

// thinned downsamples c in place until its length is within the given limit.
func (c Curve) thinned(most int) Curve {
	for len(c) > most {
		half := c[:0]
		for pair := range slices.Chunk(c, 2) {
			half = append(half, pair.mean())
		}
		c = half
	}
	return c
}

func (c Curve) mean() Point {
	p := c[0]
	for _, next := range c[1:] {
		p = p.with(next)
	}
	return p
}

// before returns the points before step.
func (c Curve) before(step int) Curve {
	n := len(c)
	for n > 0 && c[n-1].Step >= step {
		n--
	}
	return c[:n]
}

// An axis is a function that selects a point's x coordinate: its step or its time.
type axis func(Point) float64

func steps(p Point) float64   { return float64(p.Step) }
func seconds(p Point) float64 { return p.Seconds }

// at returns the curve's mean value over the interval (x-window, x]. The axis argument determines whether x is in
// steps or seconds. If the interval has no points, the result is the value of the last point before it, or NaN if
// there is none.
func (c Curve) at(on axis, x, window float64) float64 {
	end := len(c)
	for end > 0 && on(c[end-1]) > x {
		end--
	}
	if end == 0 {
		return math.NaN()
	}
	begin := end - 1
	for begin > 0 && on(c[begin-1]) > x-window {
		begin--
	}
	return c[begin:end].mean().Value
}
