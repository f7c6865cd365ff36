package vec

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// edgeValues returns n values drawn from zero, a denormal, 1 and its successor, infinity and NaN, with both signs.
func edgeValues(r *rand.Rand, n int) []float32 {
	patterns := []uint32{0, 1, 0x3F80_0000, 0x3F80_0001, 0x7F80_0000, 0x7FC0_0000}
	x := make([]float32, n)
	for i := range x {
		x[i] = math.Float32frombits(patterns[r.IntN(len(patterns))] | r.Uint32()<<31)
	}
	return x
}

func TestComparisonsMatchGo(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	eachLevel(t, func(t *testing.T, l *level) {
		for _, c := range []struct {
			name   string
			kernel binary
			holds  func(x, y float32) bool
		}{
			{"less", l.less, func(x, y float32) bool { return x < y }},
			{"lessEqual", l.lessEqual, func(x, y float32) bool { return x <= y }},
			{"equal", l.equal, func(x, y float32) bool { return x == y }},
			{"notEqual", l.notEqual, func(x, y float32) bool { return x != y }},
		} {
			t.Run(c.name, func(t *testing.T) {
				for _, n := range append(r.Perm(150), longFrom+3) {
					x, y, dst := edgeValues(r, n), edgeValues(r, n), slices.Repeat([]float32{7}, n+1)
					c.kernel.on(dst[:n], x, y)
					if dst[n] != 7 {
						t.Fatalf("%d elements: wrote past the end", n)
					}
					for i, got := range dst[:n] {
						var want float32
						if c.holds(x[i], y[i]) {
							want = 1
						}
						if math.Float32bits(got) != math.Float32bits(want) {
							t.Fatalf("element %d of %d: %g and %g give %g, want %g", i, n, x[i], y[i], got, want)
						}
					}
				}
			})
		}
	})
}
