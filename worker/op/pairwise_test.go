package op_test

import (
	"math"
	"testing"

	"github.com/gorun-ml/gorun/worker/op"
)

func TestPairwiseMatchesGoExactly(t *testing.T) {
	values := []float64{0, math.Copysign(0, -1), 1, -3, 0.1, 1e-45, math.Inf(1), math.Inf(-1), math.NaN()}
	const n = 2100 // two blocks and a partial one
	x, y := op.View{Shape: op.Shape{n}}, op.View{Shape: op.Shape{n}}
	for i := range n {
		x.Data = append(x.Data, float32(values[i%len(values)]))
		y.Data = append(y.Data, float32(values[i/len(values)%len(values)]))
	}
	operands := [][]op.View{{x, y}}
	for _, v := range values {
		scalar := op.View{Data: []float32{float32(v)}}
		operands = append(operands, []op.View{x, scalar}, []op.View{scalar, x}, []op.View{scalar, scalar})
	}
	truth := map[bool]float32{true: 1}
	for name, f := range map[string]func(a, b float32) float32{
		"+":  func(a, b float32) float32 { return a + b },
		"-":  func(a, b float32) float32 { return a - b },
		"*":  func(a, b float32) float32 { return a * b },
		"/":  func(a, b float32) float32 { return a / b },
		"^":  func(a, b float32) float32 { return float32(math.Pow(float64(a), float64(b))) },
		"<":  func(a, b float32) float32 { return truth[a < b] },
		">":  func(a, b float32) float32 { return truth[a > b] },
		"<=": func(a, b float32) float32 { return truth[a <= b] },
		">=": func(a, b float32) float32 { return truth[a >= b] },
		"==": func(a, b float32) float32 { return truth[a == b] },
		"!=": func(a, b float32) float32 { return truth[a != b] },
	} {
		for _, in := range operands {
			out, err := op.Run(op.Pairwise{F: name}, in...)
			if err != nil {
				t.Fatal(err)
			}
			for i, got := range out.Data {
				a, b := in[0].Data[i%len(in[0].Data)], in[1].Data[i%len(in[1].Data)]
				want := f(a, b)
				bothNaN := got != got && want != want
				if math.Float32bits(got) != math.Float32bits(want) && !bothNaN {
					t.Fatalf("shapes %v and %v, element %d: %g %s %g = %g, want %g", in[0].Shape, in[1].Shape, i, a, name, b, got, want)
				}
			}
		}
	}
}
