package runs

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
)

// maxPoints bounds a curve. A long run has between half of that and all.
const maxPoints = 512

// Point is the mean of some values in a row.
type Point struct {
	Step    int     // of the last of them
	Seconds float64 // from the job's start to that step
	Value   float64
	Count   int
}

// MarshalJSON writes [step, seconds, value, count], with no more digits than training has.
func (p Point) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "[%d,%.3f,%.7g,%d]", p.Step, p.Seconds, p.Value, p.Count), nil
}

// UnmarshalJSON reads what MarshalJSON writes.
func (p *Point) UnmarshalJSON(data []byte) error {
	if err := json.Unmarshal(data, &[]any{&p.Step, &p.Seconds, &p.Value, &p.Count}); err != nil {
		return err
	}
	if p.Count < 1 || p.Step < 0 || p.Seconds < 0 || p.Seconds > 1e9 {
		return fmt.Errorf("%s is no point of a curve", data)
	}
	return nil
}

// with is the mean of a point and the one after it.
func (p Point) with(next Point) Point {
	share := float64(next.Count) / float64(p.Count+next.Count)
	next.Value, next.Count = p.Value*(1-share)+next.Value*share, p.Count+next.Count
	return next
}

// Curve is a metric by rising steps. It halves its points whenever they become too many.
type Curve []Point

// add takes the value of a later step.
func (c Curve) add(p Point) Curve {
	if n := len(c); n > 1 && c[n-1].Count < c[n-2].Count {
		c[n-1] = c[n-1].with(p)
		return c
	}
	return append(c, p).thinned(maxPoints)
}

// thinned has at most so many points. It changes c.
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

// before is the points of earlier steps.
func (c Curve) before(step int) Curve {
	n := len(c)
	for n > 0 && c[n-1].Step >= step {
		n--
	}
	return c[:n]
}

// axis places a point.
type axis func(Point) float64

func steps(p Point) float64   { return float64(p.Step) }
func seconds(p Point) float64 { return p.Seconds }

// at is the mean of the points in a window that ends at x, or else the last one before it. It is NaN for none.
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
