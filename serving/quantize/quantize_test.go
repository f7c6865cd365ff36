package quantize

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/internal/onnxtest"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// network is one with convolutions, a batch norm and products, and random weights.
func network(t *testing.T) *onnx.Model {
	t.Helper()
	net := nn.Net{
		Input: nn.Shape{2, 9, 9},
		Layer: nn.Sequential{
			nn.Conv2D{Out: 6, Kernel: 3},
			nn.BatchNorm2D{},
			nn.ReLU{},
			nn.MaxPool2D{Kernel: 2},
			nn.Conv2D{Out: 8, Kernel: 2, Padding: 1},
			nn.ReLU{},
			nn.Flatten{},
			nn.Linear{Out: 20},
			nn.ReLU{},
			nn.Linear{Out: 5},
		},
		Loss: nn.CrossEntropy{},
	}
	m, err := export.Network(net, "m", weights(t, net))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// weights are those that the network begins with.
func weights(t *testing.T, net nn.Net) func(string) ([]float32, error) {
	t.Helper()
	w := initial{}
	if _, err := net.Build(w, 2); err != nil {
		t.Fatal(err)
	}
	return func(name string) ([]float32, error) { return w[name], nil }
}

// initial is an nn.Backend that only keeps weights.
type initial map[string][]float32

func (w initial) Tensor(k nn.Kind, name string, s nn.Shape, fill func([]float32)) (any, error) {
	if k == nn.Param || k == nn.State {
		w[name] = make([]float32, s.Size())
		fill(w[name])
	}
	return nil, nil
}
func (initial) Op(op.Op, nn.Shape, []nn.Value) (any, error) { return nil, nil }
func (initial) Learn(nn.Value, []nn.Value, nn.Update) error { return nil }

func images(rows int, seed uint64) []serving.Tensor {
	r := rand.New(rand.NewPCG(seed, 1))
	t := serving.Tensor{Name: "input", Type: serving.FP32, Shape: []int{rows, 2, 9, 9}}
	for range rows * 2 * 9 * 9 {
		t.Data = binary.LittleEndian.AppendUint32(t.Data, math.Float32bits(float32(r.NormFloat64())))
	}
	return []serving.Tensor{t}
}

func answers(t *testing.T, m *onnx.Model, in []serving.Tensor) []float32 {
	t.Helper()
	file, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	back, err := onnx.Parse(file) // what is served is what was written
	if err != nil {
		t.Fatal(err)
	}
	e, err := engine.Load(back)
	if err != nil {
		t.Fatal(err)
	}
	out, err := e.Run(in)
	if err != nil {
		t.Fatal(err)
	}
	return numeric.Decode[float32](out[0].Data)
}

func TestVariantsKeepOperatorSets(t *testing.T) {
	m := network(t)
	m.Sets = []onnx.Set{{Domain: "ai.onnx.ml", Version: 1}, {Version: 10}}
	for kind, version := range map[Kind]int{Float16: 10, Dynamic: 11, Static: 13} {
		small, err := Apply(kind, m, [][]serving.Tensor{images(2, 1)})
		if err != nil {
			t.Fatal(err)
		}
		if want := []onnx.Set{m.Sets[0], {Version: version}}; !slices.Equal(small.Sets, want) {
			t.Errorf("%s: operator sets %v, want %v", kind, small.Sets, want)
		}
	}
}

// What is asked is among the samples: nothing is beyond the ranges of int8-static.
func TestVariantsAnswerNearlyTheSame(t *testing.T) {
	m := network(t)
	before, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	test := images(64, 7)
	want := answers(t, m, test)
	for _, x := range []struct {
		kind     Kind
		error    float64 // of the largest answer
		size     float64 // of the model's
		contains []string
	}{
		{Float16, 1e-3, 0.62, []string{"Cast"}},
		{Dynamic, 0.05, 0.55, []string{"DynamicQuantizeLinear", "MatMulInteger", "ConvInteger"}},
		{Static, 0.05, 0.55, []string{"QuantizeLinear", "DequantizeLinear", "Conv", "Gemm"}},
	} {
		small, err := Apply(x.kind, m, [][]serving.Tensor{images(64, 1), images(64, 7)})
		if err != nil {
			t.Fatal(err)
		}
		for _, operator := range x.contains {
			if !slices.ContainsFunc(small.Nodes, func(n onnx.Node) bool { return n.Op == operator }) {
				t.Errorf("%s has no %s", x.kind, operator)
			}
		}
		file, err := small.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		if share := float64(len(file)) / float64(len(before)); share > x.size {
			t.Errorf("%s has %.2f of the size, want %.2f", x.kind, share, x.size)
		}
		worst := approx.MaxRelDiff(answers(t, small, test), want, 0)
		if worst > x.error || worst == 0 {
			t.Errorf("%s is %.4f of the largest answer off, want %v at most, and not nothing", x.kind, worst, x.error)
		}
		again, err := Apply(x.kind, m, [][]serving.Tensor{images(64, 1), images(64, 7)})
		if err != nil {
			t.Fatal(err)
		}
		if other, err := again.Marshal(); err != nil || !slices.Equal(file, other) {
			t.Errorf("%s gives other bytes the second time (%v)", x.kind, err)
		}
	}
	if after, err := m.Marshal(); err != nil || !slices.Equal(before, after) {
		t.Errorf("the model itself was changed (%v)", err)
	}
}

// A scale for each output: one whose weights are a thousand times as large doesn't cost the
// others their digits.
func TestEachOutputHasItsScale(t *testing.T) {
	w := floats("w", []float32{1, 1000, -0.5, 300, 0.25, 0}, 3, 2)
	whole, scales := integer8(&w, 1)
	if want := []float32{1. / 64, 1000. / 64}; !slices.Equal(scales, want) {
		t.Errorf("scales %v, want %v", scales, want)
	}
	var got []int8
	for _, b := range whole.Data {
		got = append(got, int8(b))
	}
	if want := []int8{64, 64, -32, 19, 16, 0}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWhatCanNotBeMadeSmallerIsSaid(t *testing.T) {
	m := onnxtest.Elementwise("Relu", 2)
	for _, k := range Kinds() {
		if _, err := Apply(k, m, [][]serving.Tensor{nil}); err == nil || !strings.Contains(err.Error(), "nothing that "+string(k)+" makes smaller") {
			t.Errorf("%s: %v", k, err)
		}
	}
	if _, err := Apply(Static, network(t), nil); err == nil || !strings.Contains(err.Error(), "no samples") {
		t.Errorf("without samples: %v", err)
	}
	spoilt := images(1, 1)
	binary.LittleEndian.PutUint32(spoilt[0].Data, math.Float32bits(float32(math.NaN())))
	if _, err := Apply(Static, network(t), [][]serving.Tensor{spoilt}); err == nil || !strings.Contains(err.Error(), "NaN") {
		t.Errorf("with NaN: %v", err)
	}
	if _, err := Parse("int4"); err == nil || !strings.Contains(err.Error(), `"int4" is not a quantization method: want one of float16, int8, int8-static`) {
		t.Error(err)
	}
}
