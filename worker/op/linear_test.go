package op_test

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

func TestLinearWithTorchsLayout(t *testing.T) {
	optest.Check(t, op.Linear{TransB: true}, optest.Normal(1, 3, 4), optest.Normal(2, 5, 4))
	optest.Check(t, op.Linear{TransB: true, Bias: true}, optest.Normal(1, 2, 3, 4), optest.Normal(2, 5, 4), optest.Normal(3, 5))
}

// halved is a matrix in bfloat16, and the same numbers in float32.
func halved(w op.View) (half, rounded op.View) {
	half = op.View{Shape: op.Shape{w.Shape[0], w.Shape[1] / 2}, Data: make([]float32, len(w.Data)/2)}
	rounded = op.View{Shape: w.Shape, Data: make([]float32, len(w.Data))}
	packed := kernels.Vector{Type: kernels.BFloat16, Bytes: kernels.Of(half.Data).Bytes}
	kernels.Convert(packed, kernels.Of(w.Data))
	kernels.Convert(kernels.Of(rounded.Data), packed)
	return half, rounded
}

func TestWeightsInBFloat16(t *testing.T) {
	near := func(a, b float32) bool { return approx.Equal(a, b, 1e-4) }
	for _, rows := range []int{1, 5, 70} {
		for _, transposed := range []bool{false, true} {
			in, out := 34, 18
			w := optest.Normal(2, in, out)
			if transposed {
				w.Shape = op.Shape{out, in}
			}
			half, rounded := halved(w)
			x, given := optest.Normal(1, rows, in), optest.Normal(3, rows, out)
			want, wantGrads := optest.Gradients(t, op.Linear{TransB: transposed}, given, x, rounded)
			got, grads := optest.Gradients(t, op.Linear{TransB: transposed, Half: true}, given, x, half)
			if !slices.EqualFunc(got.Data, want.Data, near) || !slices.EqualFunc(grads[0].Data, wantGrads[0].Data, near) {
				t.Errorf("%d rows, transposed %v: the result or its gradient is not that of the rounded weight", rows, transposed)
			}
		}
	}
	half, rounded := halved(optest.Normal(1, 7, 6))
	ids := optest.Classes(2, 7, 2, 5)
	want, _ := op.Run(op.Embedding{}, rounded, ids)
	if got, err := op.Run(op.Embedding{Half: true}, half, ids); err != nil || !slices.Equal(got.Data, want.Data) {
		t.Errorf("rows of the table: %v, %v, want %v", got.Data, err, want.Data)
	}
}
