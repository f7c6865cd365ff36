package graph

import (
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// power is x to the 2nd or 3rd; it saves its slope.
type power struct{ N int }

func (power) Shape(in []op.Shape) (op.Shape, error) { return in[0], nil }

func (power) Saved(in []op.Shape) int { return in[0].Size() }

func (power) Backward([]op.Shape) op.Backward {
	return op.Backward{Steps: []op.Step{{Op: powerGradient{}, To: []op.Ref{0, op.Given, op.Result}}}, Of: []int{0}}
}

func (p power) Run(c *op.Call) {
	for i, v := range c.In[0].Data {
		c.Out.Data[i], c.Saved[i] = v*v, 2*v
		if p.N == 3 {
			c.Out.Data[i], c.Saved[i] = v*v*v, 3*v*v
		}
	}
}

// powerGradient is what the power has saved times the given gradient.
type powerGradient struct{}

func (powerGradient) Shape(in []op.Shape) (op.Shape, error) { return in[0], nil }

func (powerGradient) Backward([]op.Shape) op.Backward {
	return op.Backward{Of: []int{op.None, op.None, op.None}}
}

func (powerGradient) Run(c *op.Call) {
	for i, g := range c.In[1].Data {
		c.Out.Data[i] = c.Saved[i] * g
	}
}

// ((w·x)²)³, so that the gradient of the cube has results of two savers as its operands.
func powers(g *G.ExprGraph, rows int) Net {
	x, w := Input(g, "x", rows, 2), Param(g, "w", Fill(0.5), 2, 1)
	y := G.Must(Apply(power{3}, G.Must(Apply(power{2}, G.Must(Apply(op.Linear{}, x, w))))))
	return Net{Inputs: G.Nodes{x}, Params: G.Nodes{w}, Losses: G.Must(G.Reshape(y, tensor.Shape{rows})), Outputs: y}
}

func TestGradientsReadWhatTheirOwnForwardSaved(t *testing.T) {
	m, err := New(func(g *G.ExprGraph, rows int) (Net, error) { return powers(g, rows), nil })
	if err != nil {
		t.Fatal(err)
	}
	if err := m.Compile(1); err != nil {
		t.Fatal(err)
	}
	copy(kernels.As[float32](m.Inputs()[0].Data), []float32{1, 2})
	loss, grads := gradients(t, m)
	// z = 1.5: loss z⁶, slope 6 z⁵ x.
	if want := 11.390625; !approx.Close(loss, want, 1e-6) {
		t.Errorf("loss = %v, want %v", loss, want)
	}
	for i, want := range []float64{45.5625, 91.125} {
		if !approx.Close(float64(grads[0][i]), want, 1e-6) {
			t.Errorf("gradient %d = %v, want %v", i, grads[0][i], want)
		}
	}
}

// gorgonia's own machines know no saved numbers: they must say so and not compute nonsense.
func TestSavedNumbersNeedOurModel(t *testing.T) {
	g := G.NewGraph()
	net := powers(g, 2)
	if err := G.Let(net.Inputs[0], dense(tensor.Shape{2, 2}, []float32{1, 2, 3, 4})); err != nil {
		t.Fatal(err)
	}
	if _, err := G.Grad(G.Must(G.Sum(net.Losses)), net.Params...); err != nil {
		t.Fatal(err)
	}
	machine := G.NewTapeMachine(g)
	defer machine.Close()
	if err := machine.RunAll(); err == nil || !strings.Contains(err.Error(), "values saved by its forward operator") {
		t.Errorf("RunAll = %v, want an error about saved numbers", err)
	}
}
