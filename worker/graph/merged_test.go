package graph

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// gated is a recurrent network whose gates are slices of one matrix, as an LSTM's are.
func gated(width, steps int, slice func(x *G.Node, from, to int) *G.Node, after func(Net)) describer {
	return func(g *G.ExprGraph, rows int, _ tensor.Dtype) Net {
		x, y := Input(g, "x", rows, 3), Input(g, "y", rows, width)
		in, w := Param(g, "in", HeNormal(1, "in"), 3, width), Param(g, "w", HeNormal(1, "w"), width, 4*width)
		h := G.Must(G.Mul(x, in))
		for range steps {
			z := G.Must(G.Mul(h, w))
			gate := func(i int) *G.Node { return G.Must(G.Tanh(slice(z, i*width, (i+1)*width))) }
			h = G.Must(G.Add(G.Must(G.HadamardProd(gate(0), gate(1))), G.Must(G.HadamardProd(gate(2), gate(3)))))
		}
		cost := G.Must(G.Mean(G.Must(G.Square(G.Must(G.Sub(h, y))))))
		net := Net{Inputs: G.Nodes{x, y}, Params: G.Nodes{in, w}, Losses: cost, Outputs: h}
		after(net)
		return net
	}
}

func gorgoniasSlice(x *G.Node, from, to int) *G.Node { return G.Must(G.Slice(x, nil, G.S(from, to))) }

func TestSlicesWithEqualHashesStayApart(t *testing.T) {
	own := func(x *G.Node, from, to int) *G.Node {
		return G.Must(Apply(op.Slice{Axis: 1, Start: from, End: to, Step: 1}, x))
	}
	for _, width := range []int{100, 128, 256} {
		reference, wantLoss, want := onRanks(t, gated(width, 3, own, func(Net) {}), 5, 1, 5)
		var read G.Value
		m, loss, got := onRanks(t, gated(width, 3, gorgoniasSlice, func(net Net) {
			G.Read(net.Outputs, &read)
			if _, err := G.Grad(net.Losses, net.Params...); err != nil {
				t.Error(err)
			}
		}), 5, 1, 5)
		compare(t, m, got, want, 1e-5)
		outputs := outputsOf(t, m)
		if !approx.Close(loss, wantLoss, 1e-6) || !(approx.MaxRelDiff(outputs, outputsOf(t, reference), 1) < 1e-6) {
			t.Errorf("width %d: loss = %v, want %v, or the outputs differ", width, loss, wantLoss)
		}
		if !slices.Equal(read.Data().([]float32), outputs) {
			t.Errorf("width %d: G.Read gives other values than Forward", width)
		}
	}
}

func TestAPrefixOf256ElementsIsAccepted(t *testing.T) {
	prefix := func(x *G.Node, _, _ int) *G.Node { return gorgoniasSlice(x, 0, 256) }
	onRanks(t, gated(256, 1, prefix, func(Net) {}), 2, 1, 2)
}

func TestSoftMaxAndLogSoftMaxStayApart(t *testing.T) {
	var first *G.Node // of the graph that is discarded
	m := newModel(t, withLoss(func(l *layer) *G.Node {
		factor := G.NewScalar(l.g, l.dt, G.WithName("factor"), G.WithValue(float32(1)))
		if first == nil {
			first = factor
		}
		p, logs := G.Must(G.SoftMax(l.z)), G.Must(G.LogSoftMax(l.z))
		l.z = G.Must(G.Mul(factor, G.Must(G.Div(G.Must(G.Exp(logs)), p))))
		return G.Must(G.Mean(l.errors()))
	}), 3)
	feed(m, 0)
	if err := G.Let(first, float32(2)); err != nil {
		t.Fatal(err)
	}
	if got := outputsOf(t, m); !(approx.MaxRelDiff(got, slices.Repeat([]float32{2}, 9), 1) < 1e-5) {
		t.Errorf("2 exp(LogSoftMax) / SoftMax = %v, want 2", got)
	}
}

func TestConstantsThatPrintAlikeStayApart(t *testing.T) {
	selecting := func(shape []int, at int) *G.Node {
		values := make([]float32, tensor.Shape(shape).TotalSize())
		values[at] = 1
		return G.NewConstant(dense(tensor.Shape(shape), values))
	}
	for _, shape := range [][]int{{20, 20}, {400, 1}, {1, 400}, {200, 2}, {400}, {2, 10, 20}, {20, 10, 2}} {
		outside := selecting(shape, 210)
		m := newModel(t, withLoss(func(l *layer) *G.Node {
			w := Param(l.g, "ramp", G.RangedFrom(0), shape...)
			pick := func(c *G.Node) *G.Node { return G.Must(G.Sum(G.Must(G.HadamardProd(w, c)))) }
			difference := G.Must(G.Sub(pick(selecting(shape, 213)), pick(outside)))
			l.z, l.params = G.Must(G.Add(G.Must(G.Sub(l.z, l.z)), difference)), append(l.params, w)
			return G.Must(G.Mean(l.errors()))
		}), 2)
		if got := outputsOf(t, m); got[0] != 3 {
			t.Errorf("%v: element 213 minus element 210 of a ramp = %v, want 3", shape, got[0])
		}
	}
}

func TestAConstantMayBeTheOnlyOperand(t *testing.T) {
	newModel(t, withLoss(func(l *layer) *G.Node {
		c := filled(l.g, 400, 1)
		return G.Must(G.Mul(G.Must(G.Mean(l.errors())), G.Must(G.Add(G.Must(G.Sum(c)), G.Must(G.Max(c))))))
	}), 2)
}

func TestMergedCallsOfAChangingGraphAreRefused(t *testing.T) {
	var calls int
	_, err := New(withLoss(func(l *layer) *G.Node {
		calls++
		z := G.Must(G.Add(l.z, G.NewScalar(l.g, l.dt, G.WithName(fmt.Sprint("shift", calls)), G.WithValue(float32(1)))))
		return G.Must(G.Mean(G.Must(G.HadamardProd(G.Must(G.SoftMax(z)), G.Must(G.LogSoftMax(z))))))
	}).build)
	if err == nil || !strings.Contains(err.Error(), "merged different calls of G.SoftMax") {
		t.Errorf("New = %v, want an error about merged calls", err)
	}
}

// G.BatchNorm names the scale and the bias that it creates after the IDs of nodes, which repeated calls change.
func TestBatchNormAfterRepeatedCalls(t *testing.T) {
	m := newModel(t, func(g *G.ExprGraph, rows int, dt tensor.Dtype) Net {
		net := withLoss(func(l *layer) *G.Node {
			x := G.Must(G.HadamardProd(G.Must(G.SoftMax(l.z)), G.Must(G.LogSoftMax(l.z))))
			y, scale, bias, _, err := G.BatchNorm(x, nil, nil, 0.1, 1e-5)
			l.z, l.params = G.Must(y, err), append(l.params, scale, bias)
			return G.Must(G.Mean(l.errors()))
		})(g, rows, dt)
		if _, err := G.Grad(net.Losses, net.Params...); err != nil {
			t.Error(err)
		}
		return net
	}, 3)
	if got, want := namesOf(m.Params()), "w batchnorm_0.scale batchnorm_0.bias"; got != want {
		t.Errorf("the parameters are %s, want %s", got, want)
	}
}

// noisy is an operator of a program's own that draws random numbers.
type noisy struct {
	op.Copy
	random *rand.Rand
}

func (n noisy) Run(c *op.Call) {
	for i, x := range c.In[0].Data {
		c.Out.Data[i] = x + n.random.Float32()
	}
}

func TestNoiseIsNoDependencyBetweenRows(t *testing.T) {
	newModel(t, withLoss(func(l *layer) *G.Node {
		return G.Must(SquaredError(G.Must(Apply(noisy{random: rand.New(rand.NewPCG(1, 1))}, l.z)), l.y))
	}), 3)
}
