package export_test

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// exported is n's ONNX file, read back, with the weights of a model that trains it.
func exported(t *testing.T, n nn.Net) (*graph.Model, *onnx.Model) {
	t.Helper()
	trained, err := graph.Of(n)
	if err != nil {
		t.Fatal(err)
	}
	weights := map[string][]float32{}
	for _, p := range append(trained.Params(), trained.Buffers()...) {
		weights[p.Name] = kernels.As[float32](p.Data)
	}
	m, err := export.Network(n, "net", func(name string) ([]float32, error) { return weights[name], nil })
	if err != nil {
		t.Fatal(err)
	}
	file, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	m, err = onnx.Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	return trained, m
}

// apply is a layer of one operator without parameters.
func apply(o op.Op) nn.Layer {
	return nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(o, x) })
}

// norms are both of a sequence's.
func norms(b *nn.Builder, x nn.Value) nn.Value {
	n := x.Shape[len(x.Shape)-1]
	x = b.Op(op.LayerNorm{Eps: 1e-3}, x, b.Param("gain", nn.HeNormal, n), b.Param("offset", nn.HeNormal, n))
	return b.Op(op.RMSNorm{}, x, b.Param("gain2", nn.HeNormal, n))
}

// TestTheEngineAnswersWhatWasTrained compares what the graph computes with what the engine
// makes of the exported file, for batches of several sizes.
func TestTheEngineAnswersWhatWasTrained(t *testing.T) {
	for name, n := range map[string]nn.Net{
		"perceptron": {
			Input: nn.Shape{20}, Loss: nn.CrossEntropy{}, Seed: 1,
			Layer: nn.Sequential{nn.Linear{Out: 16}, nn.ReLU{}, nn.Linear{Out: 12, NoBias: true}, apply(op.Pointwise{F: "tanh"}), nn.Linear{Out: 5}},
		},
		"of two dimensions": {
			Input: nn.Shape{3, 4}, Loss: nn.SquaredError{}, Seed: 2,
			Layer: nn.Sequential{nn.Linear{Out: 6}, apply(op.Pointwise{F: "sigmoid"}), apply(op.Reshape{To: op.DimsOf(0, -1)}), nn.Linear{Out: 2}},
		},
		"convolutions": {
			Input: nn.Shape{2, 9, 9}, Loss: nn.CrossEntropy{}, Seed: 3,
			Layer: nn.Sequential{
				nn.Conv2D{Out: 4, Kernel: 3, Padding: 1},
				nn.ReLU{},
				nn.MaxPool2D{Kernel: 2},
				nn.Conv2D{Out: 6, Kernel: 3, Groups: 2, NoBias: true},
				nn.BatchNorm2D{},
				nn.ReLU{},
				nn.Conv2D{Out: 6, Kernel: 2, Stride: 2, Dilation: 1},
				nn.Flatten{},
				nn.Linear{Out: 3},
			},
		},
		"pools": {
			Input: nn.Shape{3, 8, 8}, Loss: nn.SquaredError{}, Seed: 4,
			Layer: nn.Sequential{nn.AvgPool2D{Kernel: 3, Stride: 2, Padding: 1}, nn.BatchNorm2D{Eps: 1e-3}, nn.GlobalAvgPool2D{}, nn.Linear{Out: 2}},
		},
		"rotary places and masks": {
			Input: nn.Shape{6, 8}, Loss: nn.SquaredError{}, Seed: 6,
			Layer: nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
				sums := b.Op(op.Sum{Axes: op.DimsOf(2)}, x)
				mask := b.Op(op.Pairwise{F: ">="}, sums, b.Op(op.SumBefore{Reverse: true}, sums))
				x = b.Op(op.Rotary{Heads: 3, Size: 4, Base: 9, Pairs: true}, b.Apply("qkv", nn.Linear{Out: 16}, x), b.Places(6))
				return b.Op(op.Attention{Heads: 2, Groups: 1, Causal: true, Window: 2, Masked: true}, x, mask)
			}),
		},
		"recurrent": {
			Input: nn.Shape{5, 3}, Loss: nn.SquaredError{}, Seed: 7,
			Layer: nn.Sequential{
				nn.LSTM{Hidden: 4, Layers: 2, Dropout: 0.5, Masked: true},
				nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
					sums := b.Op(op.Sum{Axes: op.DimsOf(2)}, x)
					mask := b.Op(op.Pairwise{F: ">="}, sums, b.Op(op.SumBefore{}, sums))
					return nn.GRU{Hidden: 3, Bidirectional: true, Last: true}.ApplyMasked(b, x, mask)
				}),
			},
		},
		"attention": {
			Input: nn.Shape{6, 8}, Loss: nn.SquaredError{}, Seed: 5,
			Layer: nn.Sequential{
				nn.Linear{Out: 24},
				apply(op.Attention{Heads: 2, Causal: true}), apply(op.GELU{}),
				nn.Linear{Out: 12},
				apply(op.Attention{Heads: 1}), apply(op.Softmax{}), apply(op.SiLU{}), apply(op.GELU{Tanh: true}), apply(op.Dropout{P: 0.5, Layer: "d"}),
				apply(op.Scale{By: 3}), nn.Func(norms),
				apply(op.Sum{Axes: op.DimsOf(2), Keep: true}), apply(op.Sum{Axes: op.DimsOf(2)}),
				nn.Linear{Out: 2},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			trained, m := exported(t, n)
			e, err := engine.Load(m)
			if err != nil {
				t.Fatal(err)
			}
			random := rand.New(rand.NewPCG(1, 2))
			for _, rows := range []int{1, 3, 8} {
				if err := trained.Compile(rows); err != nil {
					t.Fatal(err)
				}
				in := serving.Tensor{Name: export.Input, Type: serving.FP32, Shape: append([]int{rows}, n.Input...)}
				x := kernels.As[float32](trained.Inputs()[0].Data)
				for i := range x {
					x[i] = float32(random.NormFloat64())
					in.Data = binary.LittleEndian.AppendUint32(in.Data, math.Float32bits(x[i]))
				}
				want, err := trained.Forward()
				if err != nil {
					t.Fatal(err)
				}
				out, err := e.Run([]serving.Tensor{in})
				if err != nil {
					t.Fatal(err)
				}
				y := kernels.As[float32](want.Data)
				if len(out[0].Data) != 4*len(y) {
					t.Fatalf("%d bytes, want %d numbers", len(out[0].Data), len(y))
				}
				for i, w := range y {
					if got := math.Float32frombits(binary.LittleEndian.Uint32(out[0].Data[4*i:])); !approx.Equal(got, w, 1e-5) {
						t.Fatalf("%d rows: y[%d] = %v, want %v", rows, i, got, w)
					}
				}
			}
		})
	}
}

func TestWhatCanNotBeExportedIsNamed(t *testing.T) {
	n := nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: nn.Sequential{nn.Linear{Out: 2}}}
	_, err := export.Network(n, "net", func(string) ([]float32, error) { return make([]float32, 3), nil })
	if err == nil || !strings.Contains(err.Error(), "parameter 0.weight has 3 elements, but the network needs 8") {
		t.Error(err)
	}
}

func TestIdsFindTheirRows(t *testing.T) {
	n := nn.Net{Input: nn.Shape{3}, Loss: nn.SquaredError{}, Seed: 6, Layer: nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
		return b.Op(op.Embedding{}, b.Param("table", nn.HeNormal, 10, 4), x)
	})}
	trained, m := exported(t, n)
	e, err := engine.Load(m)
	if err != nil {
		t.Fatal(err)
	}
	in := serving.Tensor{Name: export.Input, Type: serving.FP32, Shape: []int{1, 3}, Data: numeric.Encode[float32](7, 0, 9)}
	out, err := e.Run([]serving.Tensor{in})
	if err != nil {
		t.Fatal(err)
	}
	table := kernels.As[float32](trained.Params()[0].Data)
	if got := math.Float32frombits(binary.LittleEndian.Uint32(out[0].Data[4*9:])); got != table[4*9+1] {
		t.Errorf("number 1 of row 9 is %v, want %v", got, table[4*9+1])
	}
}

// TestAGraphIsExported writes down a graph of gorgonia's own operators.
func TestAGraphIsExported(t *testing.T) {
	model, err := graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		x, y := graph.Input(g, "x", rows, 6), graph.Input(g, "y", rows, 3)
		w1, b1 := graph.Param(g, "w1", graph.HeNormal(1, "w1"), 6, 5), graph.Param(g, "b1", graph.HeNormal(1, "b1"), 5)
		w2 := graph.Param(g, "w2", graph.HeNormal(1, "w2"), 5, 3)
		hidden := G.Must(graph.ReLU(G.Must(graph.Linear(x, w1, b1))))
		wide := G.Must(G.Reshape(G.Must(G.Mul(G.Must(G.Tanh(hidden)), w2)), tensor.Shape{rows, 3}))
		out := G.Must(G.Mul(wide, G.NewConstant(float32(0.5))))
		return graph.Net{Inputs: G.Nodes{x, y}, Params: G.Nodes{w1, b1, w2}, Losses: G.Must(graph.SquaredError(out, y)), Outputs: out}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	weights := map[string][]float32{}
	for _, p := range model.Params() {
		weights[p.Name] = kernels.As[float32](p.Data)
	}
	m, err := export.Network(model, "net", func(name string) ([]float32, error) { return weights[name], nil })
	if err != nil {
		t.Fatal(err)
	}
	served, err := engine.Load(m)
	if err != nil {
		t.Fatal(err)
	}
	const rows = 4
	if err := model.Compile(rows); err != nil {
		t.Fatal(err)
	}
	x := kernels.As[float32](model.Inputs()[0].Data)
	for i := range x {
		x[i] = float32(i%7) - 3
	}
	want, err := model.Forward()
	if err != nil {
		t.Fatal(err)
	}
	got, err := served.Run([]serving.Tensor{{Name: export.Input, Type: serving.FP32, Shape: []int{rows, 6}, Data: kernels.Of(x).Bytes}})
	if err != nil {
		t.Fatal(err)
	}
	for i, w := range kernels.As[float32](want.Data) {
		if g := math.Float32frombits(binary.LittleEndian.Uint32(got[0].Data[4*i:])); !approx.Equal(g, w, 1e-6) {
			t.Errorf("output %d is %v, want %v", i, g, w)
		}
	}
}

// TestAGraphThatLooksAtOtherRowsIsExported has one with a batch norm, which is the same for any batch
// once it is trained.
func TestAGraphThatLooksAtOtherRowsIsExported(t *testing.T) {
	n := nn.Net{Input: nn.Shape{2, 4, 4}, Loss: nn.SquaredError{}, Seed: 4, Layer: nn.Sequential{nn.BatchNorm2D{}, nn.GlobalAvgPool2D{}, nn.Linear{Out: 2}}}
	model, want := exported(t, n)
	weights := map[string][]float32{}
	for _, p := range append(model.Params(), model.Buffers()...) {
		weights[p.Name] = kernels.As[float32](p.Data)
	}
	got, err := export.Network(model, "net", func(name string) ([]float32, error) { return weights[name], nil })
	if err != nil {
		t.Fatal(err)
	}
	operators := func(m *onnx.Model) (list []string) {
		for _, n := range m.Nodes {
			list = append(list, n.Op)
		}
		return list
	}
	if !slices.Equal(operators(got), operators(want)) || len(got.Tensors) != len(want.Tensors) {
		t.Errorf("operators %v with %d tensors, want %v with %d", operators(got), len(got.Tensors), operators(want), len(want.Tensors))
	}
}

// custom is an operator of a program's own.
type custom struct{ op.Copy }

func TestAGraphThatCanNotBeExportedIsNamed(t *testing.T) {
	model, err := graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		x, y := graph.Input(g, "x", rows, 2), graph.Input(g, "y", rows, 2)
		w := graph.Param(g, "w", graph.HeNormal(1, "w"), 2, 2)
		out := G.Must(graph.Apply(custom{}, G.Must(G.Mul(x, w))))
		return graph.Net{Inputs: G.Nodes{x, y}, Params: G.Nodes{w}, Losses: G.Must(graph.SquaredError(out, y)), Outputs: out}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	_, err = export.Network(model, "net", func(string) ([]float32, error) { return make([]float32, 4), nil })
	if err == nil || !strings.Contains(err.Error(), "export_test.custom") {
		t.Errorf("%v, want an error that names the operator", err)
	}
}

// Raw numbers are answered as the network answers those that it was trained with.
func TestTheModelPreparesRawNumbers(t *testing.T) {
	net := nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: nn.Name("w", nn.Linear{Out: 1, NoBias: true})}
	weights := []checkpoint.Tensor{{Name: "w.weight", Shape: []int{4, 1}, Data: kernels.Of([]float32{1, 10, 100, 1000})}}
	column := &data.Numbers{Values: []float32{0, 51, 102, 255, 255, 0, 255, 0}, Each: 4}
	samples, err := data.New(data.Normalize(data.Divide(column, 255), []float32{0.25, 0.5}, []float32{0.5, 2}))
	if err != nil {
		t.Fatal(err)
	}
	for name, trained := range map[string]export.Trained{
		"as the samples were":       {Net: net, Tensors: weights, Samples: samples},
		"as the preprocessing says": {Net: net, Tensors: weights, Preprocessing: &bundle.Preprocessing{Divide: 51}},
	} {
		dir := filepath.Join(t.TempDir(), "m")
		if _, err := export.Save(dir, trained); err != nil {
			t.Fatal(err)
		}
		file, err := os.ReadFile(filepath.Join(dir, "1", "model.onnx"))
		if err != nil {
			t.Fatal(err)
		}
		e, err := engine.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		in := serving.Tensor{Name: export.Input, Type: serving.FP32, Shape: []int{1, 4}, Data: numeric.Encode[float32](0, 51, 102, 255)}
		out, err := e.Run([]serving.Tensor{in})
		if err != nil {
			t.Fatal(err)
		}
		want := float32(0 + 10 + 200 + 5000)
		if trained.Samples != nil {
			row := make([]float32, 4)
			if err := samples.Row(0, row); err != nil {
				t.Fatal(err)
			}
			want = row[0] + 10*row[1] + 100*row[2] + 1000*row[3]
		}
		if got := math.Float32frombits(binary.LittleEndian.Uint32(out[0].Data)); !approx.Equal(got, want, 1e-3) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}
