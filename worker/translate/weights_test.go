package translate

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// sines returns n different values.
func sines(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(math.Sin(float64(i * i)))
	}
	return x
}

// inference translates a model with the input x and the output y, and returns a function that runs it.
func inference(t *testing.T, m *onnx.Model, constants *Constants, x op.View) func() []float32 {
	t.Helper()
	p, err := Translate(m, constants, []Input{{Name: "x", Type: onnx.Float32, Shape: x.Shape}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	step, _ := program.CPU{}.Load(p.Program)
	step.Bind(p.In[0].Program(), x.Data)
	return func() []float32 {
		if y := p.Out[0]; !y.isConstant() {
			clear(step.Read(y.Program())) // so that an element that the run skips is noticed
		}
		if err := step.Run(op.Draw{}, nil); err != nil {
			t.Fatal(err)
		}
		return slices.Clone(step.Read(p.Out[0].Program()))
	}
}

func TestPackedWeights(t *testing.T) {
	const n = 101 // more than two panels
	x, w := op.View{Shape: op.Shape{3, n}, Data: sines(3 * n)}, op.View{Shape: op.Shape{n, n}, Data: sines(n * n)}
	near := func(a, b float32) bool { return approx.Equal(a, b, 1e-4) }
	for _, transposed := range []int64{0, 1} {
		m := &onnx.Model{
			Tensors: []onnx.Tensor{constantly("w", w.Shape, w.Data...)}, Outputs: []onnx.Value{{Name: "y"}},
			Nodes: nodes("y = Gemm x w", onnx.Attribute{Name: "transB", Value: transposed}),
		}
		constants, _ := NewConstants(m)
		want, _ := op.Run(op.Linear{TransB: transposed == 1}, x, w)
		for range 2 {
			if got := inference(t, m, constants, x)(); !slices.EqualFunc(got, want.Data, near) {
				t.Errorf("transB %d: the product with the packed weight differs", transposed)
			}
		}
		if len(constants.packed) != 1 || constants.byName["w"].data != nil || len(constants.results) > 0 {
			t.Errorf("transB %d: the weight is not stored exactly once, in packed form", transposed)
		}
		m.Nodes = nodes("y = Identity w")
		if got := inference(t, m, constants, x)(); !slices.Equal(got, w.Data) {
			t.Errorf("transB %d: another translation doesn't get the original weight", transposed)
		}
	}
}
