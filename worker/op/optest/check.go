// Package optest tests implementations of op.Op. It checks gradients numerically, like torch.autograd.gradcheck,
// and verifies the contracts of package op. The tests of every operator should call [Check].
package optest

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/op"
)

// tolerance is the allowed error of a gradient, relative to the largest element of that operand's gradient. It is
// loose because the finite differences are taken of float32 results.
const tolerance = 2e-3

// Check compares o's Backward with central differences of a weighted sum of the result. The operands must not be
// close to a point where o is not differentiable.
//
// Check also runs o with garbage in the output memory, and in place if o allows that. It verifies that a second run
// gives the same result, leaves the operands unchanged and does not allocate.
func Check(t testing.TB, o op.Op, operands ...op.View) {
	t.Helper()
	r := rand.New(rand.NewPCG(1, 2))
	shape := checkContract(t, o, operands, nil)
	weights := op.View{Shape: shape, Data: make([]float32, shape.Size())}
	for i := range weights.Data {
		weights.Data[i] = float32(r.IntN(64)-32)/32 + 1.0/64
	}
	grads := gradients(t, o, weights, operands)
	for i, g := range grads {
		if g.Data == nil {
			continue
		}
		if !g.Shape.Equal(operands[i].Shape) {
			t.Fatalf("%s: the gradient of operand %d has shape %v, want %v", op.Name(o), i, g.Shape, operands[i].Shape)
		}
		want := differences(o, weights, operands, i)
		var largest float64
		for _, w := range want {
			largest = max(largest, math.Abs(w))
		}
		for j, w := range want {
			if got := float64(g.Data[j]); !approx.Equal(got, w, tolerance*max(largest, 0.1)) {
				t.Fatalf("%s: d sum / d operand %d[%d] = %v, finite differences give %v (operands %v)",
					op.Name(o), i, j, got, w, shapesOf(operands))
			}
		}
	}
}

// Gradients runs o and then its Backward, and returns the result and the gradient of each operand. The third
// argument is the gradient of the result. Operands without a gradient get an empty View.
func Gradients(t testing.TB, o op.Op, given op.View, operands ...op.View) (result op.View, grads []op.View) {
	t.Helper()
	result, _ = run(t, o, nil, operands)
	return result, gradients(t, o, given, operands)
}

// differences returns the numerical gradient, with respect to operand i, of the weighted sum of o's result. It uses
// fourth-order central differences.
func differences(o op.Op, weights op.View, operands []op.View, i int) []float64 {
	x := op.View{Shape: operands[i].Shape, Data: slices.Clone(operands[i].Data)}
	operands = slices.Clone(operands)
	operands[i] = x
	c := call(o, operands, nil)
	at := func(j int, v float32) float64 {
		old := x.Data[j]
		x.Data[j] = v
		o.Run(c)
		x.Data[j] = old
		var sum float64
		for k, w := range weights.Data {
			sum += float64(w) * float64(c.Out.Data[k])
		}
		return sum
	}
	slopes := make([]float64, len(x.Data))
	for j, v := range x.Data {
		h := float32(math.Exp2(math.Round(math.Log2(math.Abs(float64(v))+0.5)))) / 64
		slope := func(h float32) float64 {
			up, down := v+h, v-h
			return (at(j, up) - at(j, down)) / (float64(up) - float64(down))
		}
		slopes[j] = (4*slope(h) - slope(2*h)) / 3
	}
	return slopes
}

// gradients runs o's Backward, and checks the operator contracts for each of its steps.
func gradients(t testing.TB, o op.Op, given op.View, operands []op.View) []op.View {
	t.Helper()
	result, saved := run(t, o, nil, operands)
	backward := o.Backward(shapesOf(operands))
	if len(backward.Of) != len(operands) {
		t.Fatalf("%s: Backward describes %d operands, want %d", op.Name(o), len(backward.Of), len(operands))
	}
	steps := make([]op.View, len(backward.Steps))
	for i, s := range backward.Steps {
		var in []op.View
		var reads []float32
		for _, r := range s.To {
			k, ok := r.Step()
			switch {
			case ok:
				in = append(in, steps[k])
			case r == op.Given:
				in = append(in, given)
			case r == op.Result:
				in, reads = append(in, result), saved
			default:
				in = append(in, operands[r])
			}
		}
		checkContract(t, s.Op, in, reads)
		steps[i], _ = run(t, s.Op, reads, in)
	}
	grads := make([]op.View, len(operands))
	for i, k := range backward.Of {
		switch k {
		case op.None:
		case op.Same:
			grads[i] = given
		default:
			grads[i] = steps[k]
		}
	}
	return grads
}

// run runs o once, with garbage in the output memory.
func run(t testing.TB, o op.Op, reads []float32, operands []op.View) (result op.View, saved []float32) {
	t.Helper()
	if _, err := o.Shape(shapesOf(operands)); err != nil {
		t.Fatal(err)
	}
	c := call(o, operands, reads)
	o.Run(c)
	return c.Out, c.Saved
}

// call returns an op.Call that runs o on operands, with garbage in the output memory. If o is a backward operator,
// reads is the data that the forward operator saved for it.
func call(o op.Op, operands []op.View, reads []float32) *op.Call {
	shapes := shapesOf(operands)
	shape, _ := o.Shape(shapes)
	c := &op.Call{
		In: operands, Out: op.View{Shape: shape, Data: garbage(shape.Size())}, Saved: reads, Work: new(op.Workspace),
		Draw: op.Draw{Train: true, Seed: 7, Epoch: 1},
	}
	if s, ok := o.(op.Saver); ok {
		c.Saved = garbage(s.Saved(shapes))
	}
	if len(operands) > 0 && len(operands[0].Shape) > 0 {
		for i := range operands[0].Shape[0] {
			c.Draw.Samples = append(c.Draw.Samples, 100+i)
		}
	}
	return c
}

func garbage(n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(math.NaN())
	}
	return x
}

func shapesOf(views []op.View) []op.Shape {
	shapes := make([]op.Shape, len(views))
	for i, v := range views {
		shapes[i] = v.Shape
	}
	return shapes
}
