package graph

import (
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/chewxy/hm"
	"github.com/gorun-ml/gorun/internal/approx"
	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// custom is an operator of the user's: the identity. Like many of gorgonia's, it overwrites its operand.
type custom struct{ name string }

func (custom) Arity() int              { return 1 }
func (custom) Type() hm.Type           { return hm.NewFnType(hm.TypeVariable('a'), hm.TypeVariable('a')) }
func (custom) ReturnsPtr() bool        { return false }
func (custom) CallsExtern() bool       { return false }
func (custom) OverwritesInput() int    { return 0 }
func (custom) DiffWRT(int) []bool      { return []bool{true} }
func (c custom) WriteHash(h hash.Hash) { fmt.Fprint(h, c) }
func (c custom) Hashcode() uint32      { return crc32.ChecksumIEEE([]byte(c.name)) }
func (c custom) String() string        { return "custom " + c.name }

func (custom) InferShape(in ...G.DimSizer) (tensor.Shape, error) {
	return in[0].(tensor.Shape).Clone(), nil
}

func (c custom) Do(in ...G.Value) (G.Value, error) {
	if c.name == "failing" {
		return nil, errors.New("out of order")
	}
	defer G.ZeroValue(in[0])
	return G.CloneValue(in[0])
}

func (c custom) SymDiff(_ G.Nodes, _, grad *G.Node) (G.Nodes, error) {
	n, err := G.ApplyOp(custom{c.name + " gradient"}, grad)
	return G.Nodes{n}, err
}

// A graph with an operator of the user's runs, and says which operator is slow.
func TestUnknownOperatorsFallBack(t *testing.T) {
	with := func(name string) *Model {
		return newModel(t, func(g *G.ExprGraph, rows int, dt tensor.Dtype) Net {
			net := perceptron(g, rows, dt)
			net.Losses = crossEntropyOf(G.Must(G.ApplyOp(custom{name}, net.Outputs)), net.Inputs[1])
			return net
		}, 3)
	}
	plain, m := newModel(t, perceptron, 3), with("same")
	if plain.Notice() != "" || !strings.HasSuffix(m.Notice(), ": custom same") {
		t.Errorf("notices %q and %q, want none and one that names the operator", plain.Notice(), m.Notice())
	}
	feed(plain, 0)
	feed(m, 0)
	_, want := gradients(t, plain)
	_, got := gradients(t, m)
	compare(t, m, got, want, 1e-6)
	checkBinding(t, m)
	_, err := with("failing").Backward(func(int, []float32) {})
	if err == nil || !strings.Contains(err.Error(), "custom failing") || !strings.Contains(err.Error(), "out of order") {
		t.Errorf("Backward = %v, want an error that names the operator and the cause", err)
	}
}

// rare are applied to images of rows × 4 × 2 × 2.
var rare = map[string]func(x *G.Node) *G.Node{
	"Log2": func(x *G.Node) *G.Node { return G.Must(G.Log2(G.Must(G.Exp(x)))) },
	"CTCLoss": func(x *G.Node) *G.Node { // of 4 steps with 4 labels
		rows := x.Shape()[0]
		losses := make(G.Nodes, rows)
		for r := range losses {
			steps := G.Must(G.Reshape(G.Must(G.Slice(x, G.S(r))), tensor.Shape{4, 4}))
			here := make([]float32, rows)
			here[r] = 1
			losses[r] = G.Must(G.HadamardProd(constant(x.Graph(), fmt.Sprint("row", r), here, rows), ctc(G.Must(G.LogSoftMax(steps, 1)), 1)))
		}
		return G.Must(G.ReduceAdd(losses))
	},
}

func constant(g *G.ExprGraph, name string, data any, shape ...int) *G.Node {
	v := tensor.New(tensor.WithShape(shape...), tensor.WithBacking(data))
	return G.NewTensor(g, v.Dtype(), len(shape), G.WithValue(v), G.WithName(name))
}

// ctc is the loss of rows that all are to read 1, 3.
func ctc(logs *G.Node, rows int) *G.Node {
	g, steps := logs.Graph(), logs.Shape().TotalSize()/4/rows
	all := func(name string, values ...int) *G.Node {
		var data []int
		for range rows {
			data = append(data, values...)
		}
		if len(values) == 1 {
			return constant(g, name, data, rows)
		}
		return constant(g, name, data, rows, len(values))
	}
	logs = G.Must(G.Reshape(logs, tensor.Shape{steps, rows, 4}))
	return G.Must(G.CTCLoss(logs, all("labels", 1, 3), all("steps", steps), all("lengths", 2), G.ReductionSum))
}

// rarely is a network with such an operator in its midst.
func rarely(f func(x *G.Node) *G.Node) func(*G.ExprGraph, int) (Net, error) {
	return func(g *G.ExprGraph, rows int) (Net, error) {
		x, w := Input(g, "x", rows, 6), Param(g, "w", HeNormal(5, "w"), 6, 16)
		y := f(G.Must(G.Reshape(G.Must(G.Mul(x, w)), tensor.Shape{rows, 4, 2, 2})))
		width := y.Shape().TotalSize() / rows
		y = G.Must(G.Reshape(y, tensor.Shape{rows, width}))
		weights := make([]float32, width)
		for i := range weights {
			weights[i] = float32(i%5) - 1.5
		}
		return Net{Inputs: G.Nodes{x}, Params: G.Nodes{w}, Losses: G.Must(G.Mul(y, constant(g, "weights", weights, width))), Outputs: y}, nil
	}
}

func TestRareOperatorsHaveRightGradients(t *testing.T) {
	for name, f := range rare {
		t.Run(name, func(t *testing.T) {
			m, err := New(rarely(f))
			if err == nil {
				err = m.Compile(3)
			}
			if err != nil {
				t.Fatal(err)
			}
			feed(m, 0)
			_, grads := gradients(t, m)
			const h = 1.0 / 256
			for i, w := 0, kernels.As[float32](m.Params()[0].Data); i < len(w); i++ {
				at := w[i]
				w[i] = at + h
				up, _ := gradients(t, m)
				w[i] = at - h
				down, _ := gradients(t, m)
				w[i] = at
				if want := (up - down) / (2 * h); !approx.Close(float64(grads[0][i]), want, 1e-2) {
					t.Errorf("d loss / d w[%d] = %v, finite differences say %v", i, grads[0][i], want)
				}
			}
		})
	}
}
