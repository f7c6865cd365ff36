package page

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// Each point matches a brute-force summary of its steps, and applying the patches rebuilds the curve.
func TestCurve(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var (
		c      curve
		cursor seen
		shown  []point
	)
	values := []float64{0} // indexed by step
	for range 30_000 {
		if random.IntN(3000) == 0 {
			values = values[:1+random.IntN(len(values))]
			c.rollBack(len(values))
		}
		values = append(values, random.NormFloat64())
		c.add(len(values)-1, 0, values[len(values)-1])
		if random.IntN(50) > 0 {
			continue
		}
		p, _ := c.since(&cursor)
		if shown = append(shown[:p.From], p.Points...); !slices.Equal(shown, c.points) || len(shown) > maxPoints {
			t.Fatalf("after step %d the page has %d points that differ from the curve's %d", len(values)-1, len(shown), len(c.points))
		}
		if _, changed := c.since(&cursor); changed {
			t.Fatal("a curve is sent again without a change")
		}
	}
	before := 0
	for _, p := range c.points {
		some, sum := values[p.first:p.last+1], 0.0
		for _, v := range some {
			sum += v
		}
		if p.first <= before || p.count == len(some) && (p.low != slices.Min(some) || p.high != slices.Max(some) || !approx.Equal(p.mean, sum/float64(len(some)), 1e-9)) {
			t.Fatalf("after step %d comes %+v, for values %v", before, p, some)
		}
		before = p.last
	}
}

func TestHugeValuesStayFinite(t *testing.T) {
	var c curve
	for step := range 10 * maxPoints {
		c.add(step, 0, math.MaxFloat64*float64(1-step%3))
	}
	if slices.ContainsFunc(c.points, func(p point) bool { return math.IsInf(p.mean, 0) || math.IsNaN(p.mean) }) {
		t.Errorf("points %v", c.points)
	}
}
