package graph

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/approx"
	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// rare are gorgonia's operators that few networks have, applied to images, rows × 4 × 2 × 2.
// Those without a counterpart run on gorgonia's own.
var rare = map[string]func(x *G.Node) *G.Node{
	"GroupNorm": func(x *G.Node) *G.Node {
		one := constant(x.Graph(), "one", []float32{1, 1, 1, 1}, 1, 4, 1, 1)
		return G.Must(G.GroupNorm(x, one, constant(x.Graph(), "none", make([]float32, 4), 1, 4, 1, 1), 2, 4, 1e-5))
	},
	"Upsample2D": func(x *G.Node) *G.Node { return G.Must(G.Upsample2D(x, 2)) },
	"Sparsemax": func(x *G.Node) *G.Node {
		return G.Must(G.Sparsemax(G.Must(G.Reshape(x, tensor.Shape{x.Shape()[0], 16}))))
	},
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

// What gorgonia has wrong is an error that says so, whether or not it would have been lowered.
func TestWrongOperatorsAreRefused(t *testing.T) {
	for want, f := range map[string]func(x *G.Node) *G.Node{
		"AveragePool2D has a wrong gradient": func(x *G.Node) *G.Node {
			return G.Must(G.AveragePool2D(x, tensor.Shape{2, 2}, []int{0, 0}, []int{1, 1}))
		},
		"GlobalAveragePool2D panics": func(x *G.Node) *G.Node { return G.Must(G.GlobalAveragePool2D(x)) },
		"BatchNorm keeps its running statistics": func(x *G.Node) *G.Node {
			scale, bias := constant(x.Graph(), "scale", make([]float32, 4), 1, 4, 1, 1), constant(x.Graph(), "bias", make([]float32, 4), 1, 4, 1, 1)
			y, _, _, _, err := G.BatchNorm(x, scale, bias, 0.1, 1e-5)
			return G.Must(y, err)
		},
		"Sparsemax is right along the last axis": func(x *G.Node) *G.Node {
			return G.Must(G.Sparsemax(G.Must(G.Reshape(x, tensor.Shape{x.Shape()[0], 16})), 0))
		},
		"CTCLoss adds up the rows": func(x *G.Node) *G.Node {
			rows := x.Shape()[0]
			loss := ctc(G.Must(G.LogSoftMax(G.Must(G.Reshape(x, tensor.Shape{4 * rows, 4})), 1)), rows)
			return G.Must(G.HadamardProd(x, loss))
		},
		"SoftMax of a column has a wrong gradient": func(x *G.Node) *G.Node {
			y := G.Must(G.Upsample2D(x, 2))
			return G.Must(G.SoftMax(G.Must(G.Reshape(y, tensor.Shape{y.Shape().TotalSize(), 1}))))
		},
	} {
		t.Run(strings.Fields(want)[0], func(t *testing.T) {
			if _, err := New(rarely(f)); err == nil || !strings.Contains(fmt.Sprint(err), "gorgonia's "+want) {
				t.Errorf("New = %v, want an error with %q", err, want)
			}
		})
	}
}
