package export_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// sketch helps to write a small graph.
type sketch struct {
	g      *G.ExprGraph
	rows   int
	params G.Nodes
}

func (s *sketch) param(shape ...int) *G.Node {
	name := fmt.Sprint("p", len(s.params))
	s.params = append(s.params, graph.Param(s.g, name, func(_ tensor.Dtype, shape ...int) any {
		return noise(uint64(len(s.params)), op.Shape(shape).Size())
	}, shape...))
	return s.params[len(s.params)-1]
}

// constant returns a constant whose element i is at(i).
func (s *sketch) constant(at func(i int) float32, shape ...int) *G.Node {
	x := make([]float32, op.Shape(shape).Size())
	for i := range x {
		x[i] = at(i)
	}
	return s.g.Constant(tensor.New(tensor.WithShape(shape...), tensor.WithBacking(x)))
}

func noise(seed uint64, n int) []float32 {
	x, random := make([]float32, n), rand.New(rand.NewPCG(seed, 7))
	for i := range x {
		x[i] = float32(random.NormFloat64() / 2)
	}
	return x
}

func reshape(x *G.Node, shape ...int) *G.Node { return G.Must(G.Reshape(x, shape)) }

// body computes a graph's output from h, which is rows × 12.
type body func(s *sketch, h *G.Node) *G.Node

// ordinary are graphs that keep their rows apart.
var ordinary = map[string]body{
	"bias": func(s *sketch, h *G.Node) *G.Node { return G.Must(G.BroadcastAdd(h, s.param(1, 12), nil, []byte{0})) },
	"scale per row": func(s *sketch, h *G.Node) *G.Node {
		return G.Must(G.BroadcastHadamardDiv(h, reshape(G.Must(G.Sum(G.Must(G.Exp(h)), 1)), s.rows, 1), nil, []byte{1}))
	},
	"two broadcasts": func(s *sketch, h *G.Node) *G.Node {
		return G.Must(G.BroadcastSub(reshape(h, s.rows, 12, 1), s.param(1, 1, 7), []byte{2}, []byte{0, 1}))
	},
	"convnet": func(s *sketch, h *G.Node) *G.Node {
		image := reshape(G.Must(G.Mul(h, s.param(12, 84))), s.rows, 2, 7, 6)
		c := G.Must(G.Conv2d(image, s.param(3, 2, 3, 2), tensor.Shape{3, 2}, []int{1, 0}, []int{2, 1}, []int{1, 1}))
		c = G.Must(G.BroadcastAdd(c, s.param(1, 3, 1, 1), nil, []byte{0, 2, 3}))
		c = G.Must(G.MaxPool2D(G.Must(G.Rectify(c)), tensor.Shape{2, 2}, []int{0, 0}, []int{2, 2}))
		return reshape(c, s.rows, c.Shape()[1:].TotalSize())
	},
	"Conv1d": func(s *sketch, h *G.Node) *G.Node {
		return G.Must(G.Conv1d(reshape(h, s.rows, 2, 1, 6), s.param(3, 2, 1, 3), 3, 1, 1, 1))
	},
	"recurrent": func(s *sketch, h *G.Node) *G.Node {
		in, again := s.param(4, 7), s.param(7, 7)
		state := s.constant(func(int) float32 { return 0.5 }, s.rows, 7)
		for step := range 3 {
			x := G.Must(G.Slice(reshape(h, s.rows, 3, 4), nil, G.S(step)))
			state = G.Must(G.Tanh(G.Must(G.Add(G.Must(G.Mul(reshape(x, s.rows, 4), in)), G.Must(G.Mul(state, again))))))
		}
		return state
	},
	"time-major": func(s *sketch, h *G.Node) *G.Node {
		steps := reshape(G.Must(G.Transpose(reshape(h, s.rows, 3, 4), 1, 0, 2)), 3*s.rows, 4)
		offsets := s.constant(func(i int) float32 { return float32(i/(4*s.rows)*10 + i%4) }, 3*s.rows, 4)
		y := G.Must(G.Mul(G.Must(G.Add(steps, offsets)), s.param(4, 2)))
		return G.Must(G.Sum(reshape(y, 3, s.rows, 2), 0))
	},
	"attention": func(s *sketch, h *G.Node) *G.Node {
		x := reshape(h, s.rows, 3, 4)
		return G.Must(G.BatchedMatMul(G.Must(G.SoftMax(G.Must(G.BatchedMatMul(x, x, false, true)))), x))
	},
	"GroupNorm": func(s *sketch, h *G.Node) *G.Node {
		return G.Must(G.GroupNorm(reshape(h, s.rows, 4, 1, 3), s.param(1, 4, 1, 1), s.param(1, 4, 1, 1), 2, 4, 1e-5))
	},
	"Mean and Max": func(s *sketch, h *G.Node) *G.Node {
		x := reshape(h, s.rows, 3, 4)
		return G.Must(G.Concat(1, G.Must(G.Mean(x, 1)), G.Must(G.Max(x, 2))))
	},
	"LogSoftMax":   func(_ *sketch, h *G.Node) *G.Node { return G.Must(G.LogSoftMax(h)) },
	"Log(SoftMax)": func(_ *sketch, h *G.Node) *G.Node { return G.Must(G.Log(G.Must(G.SoftMax(h)))) },
	"ByIndices": func(s *sketch, h *G.Node) *G.Node {
		return G.Must(G.ByIndices(h, s.g.Constant(tensor.New(tensor.WithBacking([]int{3, 0, 3}))), 1))
	},
	"MaxBetween": func(_ *sketch, h *G.Node) *G.Node { return G.Must(G.MaxBetween(h, G.Must(G.Cube(h)))) },
	"Sparsemax":  func(_ *sketch, h *G.Node) *G.Node { return G.Must(G.Sparsemax(h)) },
	"Upsample2D": func(s *sketch, h *G.Node) *G.Node { return G.Must(G.Upsample2D(reshape(h, s.rows, 2, 3, 2), 2)) },
	"vector":     func(s *sketch, h *G.Node) *G.Node { return G.Must(G.Mul(h, s.param(12))) },
}

// unusual are graphs for which the engine can't prove that rows stay apart.
var unusual = map[string]body{
	"rows as columns": func(s *sketch, h *G.Node) *G.Node {
		y := G.Must(G.BroadcastAdd(G.Must(G.Mul(s.param(7, 12), G.Must(G.Transpose(h)))), s.param(7, 1), nil, []byte{1}))
		return G.Must(G.Transpose(G.Must(G.SoftMax(y, 0))))
	},
	"stacked batches": func(s *sketch, h *G.Node) *G.Node {
		both := G.Must(G.Mul(G.Must(G.Concat(0, h, G.Must(G.Square(h)))), s.param(12, 3)))
		return G.Must(G.Sub(G.Must(G.Slice(both, G.S(0, s.rows))), G.Must(G.Slice(both, G.S(s.rows, 2*s.rows)))))
	},
	"flat indices": func(s *sketch, h *G.Node) *G.Node {
		var at []int
		for row := range s.rows {
			at = append(at, 12*row+5, 12*row+2)
		}
		return reshape(G.Must(G.ByIndices(reshape(h, 12*s.rows), s.g.Constant(tensor.New(tensor.WithBacking(at))), 0)), s.rows, 2)
	},
	"SizeOf": func(_ *sketch, h *G.Node) *G.Node { return G.Must(G.HadamardDiv(h, G.Must(G.SizeOf(0, h)))) },
}

// loopOverRows has nodes for each row.
func loopOverRows(s *sketch, h *G.Node) *G.Node {
	var rows G.Nodes
	for row := range s.rows {
		rows = append(rows, reshape(G.Must(G.Tanh(G.Must(G.Slice(h, G.S(row))))), 1, 12))
	}
	if s.rows == 1 {
		return rows[0]
	}
	return G.Must(G.Concat(0, rows...))
}

// net returns a Net that trains out.
func (s *sketch) net(out *G.Node, inputs ...*G.Node) graph.Net {
	flat := reshape(out, s.rows, out.Shape().TotalSize()/s.rows)
	y := graph.Input(s.g, "y", s.rows, flat.Shape()[1])
	return graph.Net{Inputs: append(inputs, y), Params: s.params, Losses: G.Must(graph.SquaredError(flat, y)), Outputs: out}
}

func (b body) build(g *G.ExprGraph, rows int) (graph.Net, error) {
	s, x := &sketch{g: g, rows: rows}, graph.Input(g, "x", rows, 5)
	return s.net(b(s, G.Must(G.Mul(x, s.param(5, 12)))), x), nil
}

// written returns m as an ONNX model.
func written(t *testing.T, m *graph.Model) *onnx.Model {
	t.Helper()
	weights := map[string][]float32{}
	for _, p := range slices.Concat(m.Params(), m.Buffers()) {
		weights[p.Name] = kernels.As[float32](p.Data)
	}
	file, err := export.Network(m, "net", func(name string) ([]float32, error) { return weights[name], nil })
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// forward returns m's output for the inputs.
func forward(t *testing.T, m *graph.Model, inputs ...op.View) op.View {
	t.Helper()
	if err := m.Compile(inputs[0].Shape[0]); err != nil {
		t.Fatal(err)
	}
	for i, in := range inputs {
		copy(kernels.As[float32](m.Inputs()[i].Data), in.Data)
	}
	out := must(m.Forward())
	return op.View{Shape: out.Shape, Data: slices.Clone(kernels.As[float32](out.Data))}
}

func batch(shape ...int) op.View {
	return op.View{Shape: shape, Data: noise(99, op.Shape(shape).Size())}
}

func TestGraphsAnswerAsInTraining(t *testing.T) {
	for i, bodies := range []map[string]body{ordinary, unusual} {
		for name, b := range bodies {
			t.Run(name, func(t *testing.T) {
				m, err := graph.New(b.build)
				if err != nil {
					t.Fatal(err)
				}
				file := written(t, m)
				if got := file.Inputs[0].Shape[0].Name + " " + file.Outputs[0].Shape[0].Name; got != "rows rows" {
					t.Errorf("the model takes %v and answers %v, want any number of rows", file.Inputs, file.Outputs)
				}
				for _, rows := range []int{2, 7, 100} {
					x := batch(rows, 5)
					want := forward(t, m, x)
					if answers(t, file, []op.View{x}, want).Mixes() && i == 0 {
						t.Error("the engine does not batch the requests of several clients")
					}
					if rows == 2 && name != "SizeOf" { // gorgonia can't build all of these for one row
						answers(t, file, []op.View{firstRow(x)}, firstRow(want))
					}
				}
			})
		}
	}
}

func firstRow(v op.View) op.View {
	return op.View{Shape: append(op.Shape{1}, v.Shape[1:]...), Data: v.Data[:v.Shape[1:].Size()]}
}

func TestALoopOverRowsIsWrittenForOneRow(t *testing.T) {
	m := must(graph.New(body(loopOverRows).build))
	file, x := written(t, m), batch(4, 5)
	if rows := file.Inputs[0].Shape[0]; rows != (onnx.Dim{Size: 1}) {
		t.Errorf("the model takes %v rows, want 1", rows)
	}
	answers(t, file, []op.View{x}, forward(t, m, x))
}

func TestBiasesAndConvolutionsAreSingleNodes(t *testing.T) {
	count := make(map[string]int)
	for _, n := range written(t, must(graph.New(ordinary["convnet"].build))).Nodes {
		count[n.Op]++
	}
	if count["Expand"] != 0 || count["Conv"] != 1 || count["MatMul"] != 2 {
		t.Errorf("the operators are %v, want no Expand, one Conv, and the two MatMul before it", count)
	}
}
