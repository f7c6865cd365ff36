package vec

import (
	"math"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// FuzzFunctions compares every function with double precision at a number, which lies at each
// place of a vector and of its rest.
func FuzzFunctions(f *testing.F) {
	for _, x := range []float32{0, -1, 88.72284, -103.97208, 0.55, math.MaxFloat32, math.SmallestNonzeroFloat32} {
		f.Add(math.Float32bits(x))
	}
	f.Fuzz(func(t *testing.T, bits uint32) {
		x, got := make([]float32, 37), make([]float32, 37)
		for i := range x {
			x[i] = math.Float32frombits(bits)
		}
		v := float64(x[0])
		for _, l := range levels {
			for _, of := range functions {
				of.kernel(l).on(got, x)
				for i, y := range got {
					want := of.want(v)
					if ulps(y, want) > of.ulps && !approx.Equal(float64(y), want, of.share*math.Abs(v)) {
						t.Fatalf("%s: %s(%g) at place %d is %g, want %g", l.name, of.name, v, i, y, want)
					}
				}
			}
		}
	})
}
