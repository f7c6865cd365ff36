package gradsync

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Three ranks accumulate two micro-batches of two dense gradients and a sparse one. All values are exact in 16 bits.
func TestReducerSumsAStep(t *testing.T) {
	setup := collectivetest.Setup{Options: collective.Options{Lanes: 3}}
	for _, wire := range []kernels.Type{kernels.Float32, kernels.BFloat16, kernels.Float16} {
		t.Run(wire.String(), func(t *testing.T) {
			setup.Run(t, 3, func(t testing.TB, rank int, c *collective.Comm) { reduceTwoSteps(t, c, wire) })
		})
	}
}

func reduceTwoSteps(t testing.TB, c *collective.Comm, wire kernels.Type) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	params := []tensor.Tensor{
		{Name: "a", Shape: []int{2}, Data: kernels.Of(make([]float32, 2))},
		{Name: "table", Shape: []int{5, 1}, Data: kernels.Of(make([]float32, 5))},
		{Name: "b", Shape: []int{1}, Data: kernels.Of(make([]float32, 1))},
	}
	r, err := New(Config{
		Comm: c, Layout: Layout{Params: params, Order: []int{2, 1, 0}, Stats: 1, Wire: wire}, Sparse: []int{1},
		Limits: Limits{First: 1, Rest: 1}, Memory: &noMemory{left: 3}, NeedsNorm: true,
	})
	must(err)
	var scale Scale
	if wire == kernels.Float16 {
		scale = InitialScale() // overflows, so Finish must lower it
	}
	x := float32(c.Rank() + 1)
	for range 2 {
		r.Begin(scale)
		for micro := range 2 {
			first, last := micro == 0, micro == 1
			must(r.Add(2, []float32{-x}, first, last))
			must(r.Add(1, []float32{float32(c.Rank() % 2), x}, first, last))
			must(r.Add(0, []float32{x, 2 * x}, first, last))
			r.Stats()[0]++
		}
		r.SetLoss(x)
		r.Flush()
		must(r.GatherRows())
		must(r.Finish(true))
		grads := r.Grads()
		got := slices.Concat(kernels.As[float32](grads[0].Data), kernels.As[float32](grads[2].Data), r.Rows()[1].Packed, r.Stats(), []float32{r.Loss()})
		if want := []float32{12, 24, -12, 0, 8, 1, 4, 6, 6}; !slices.Equal(got, want) {
			t.Errorf("a, b, table rows, statistics and loss are %v, want %v", got, want)
		}
		if got, want := r.Norm(), math.Sqrt(12*12+24*24+12*12+8*8+4*4); !approx.Equal(got, want, 1e-9) {
			t.Errorf("norm %v, want %v", got, want)
		}
		if wire == kernels.Float16 && r.Scale().Exponent != 11 {
			t.Errorf("the scale is 2^%d, want 2^11, the largest at which 24 fits in float16", r.Scale().Exponent)
		}
	}
	must(r.Close())
}
