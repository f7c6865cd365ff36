package model

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

type goldenTensor struct {
	Name  string
	Shape []int
	Data  []float32
}

// TestRecurrentLayersMatchTorch compares with the cases of scripts/fixtures/golden/recurrent.py.
func TestRecurrentLayersMatchTorch(t *testing.T) {
	var golden struct {
		Cases []struct {
			Kind                  string
			Layer                 nn.LSTM
			Input, Target, Output goldenTensor
			Params                []goldenTensor
			Gradients             map[string]goldenTensor
		}
	}
	text, err := os.ReadFile("testdata/recurrent.json")
	must(t, err)
	must(t, json.Unmarshal(text, &golden))
	if len(golden.Cases) == 0 {
		t.Fatal("no cases")
	}
	for i, c := range golden.Cases {
		t.Run(fmt.Sprint(c.Kind, i), func(t *testing.T) {
			layer := map[string]nn.Layer{"LSTM": c.Layer, "GRU": nn.GRU(c.Layer)}[c.Kind]
			shifted := nn.Func(func(b *nn.Builder, x nn.Value) nn.Value {
				zeros := b.Param("input", nn.Zeros, c.Input.Shape...) // its gradient is the input's
				return layer.Apply(b, b.Op(op.Add{}, x, b.Op(op.Slice{End: b.Rows(), Step: 1}, zeros)))
			})
			m, err := Of(nn.Net{Input: c.Input.Shape[1:], Loss: nn.SquaredError{}, Layer: shifted})
			must(t, err)
			must(t, m.Compile(c.Input.Shape[0]))
			params := m.Params()
			same := func(p worker.Tensor, want goldenTensor) bool {
				return p.Name == want.Name && slices.Equal(p.Shape, want.Shape)
			}
			if !slices.EqualFunc(params[1:], c.Params, same) {
				t.Fatalf("the parameters are %v, want %v", params[1:], c.Params)
			}
			for i, p := range c.Params {
				copy(kernels.As[float32](params[1+i].Data), p.Data)
			}
			copy(kernels.As[float32](m.Inputs()[0].Data), c.Input.Data)
			copy(kernels.As[float32](m.Inputs()[1].Data), c.Target.Data)
			check := func(name string, got, want []float32) {
				if len(got) != len(want) || !(approx.MaxDiff(got, want) < 5e-6) {
					t.Errorf("%s is %v, want %v", name, got, want)
				}
			}
			out, err := m.Forward()
			must(t, err)
			if !slices.Equal(out.Shape, c.Output.Shape) {
				t.Errorf("the output has shape %v, want %v", out.Shape, c.Output.Shape)
			}
			check("the output", kernels.As[float32](out.Data), c.Output.Data)
			_, err = m.Backward(func(p int, grad []float32) {
				check("the gradient of "+params[p].Name, grad, c.Gradients[params[p].Name].Data)
				delete(c.Gradients, params[p].Name)
			})
			if err != nil || len(c.Gradients) > 0 {
				t.Errorf("%v, and %d gradients are missing", err, len(c.Gradients))
			}
		})
	}
}

func TestRecurrentLayersStartLikeTorchs(t *testing.T) {
	m, err := Of(nn.Net{Input: nn.Shape{2, 9}, Loss: nn.SquaredError{}, Layer: nn.GRU{Hidden: 100}})
	must(t, err)
	for _, p := range m.Params() {
		x := kernels.As[float32](p.Data)
		if low, high := slices.Min(x), slices.Max(x); !approx.Equal(low, -0.095, 0.0051) || !approx.Equal(high, 0.095, 0.0051) {
			t.Errorf("%s lies between %v and %v, want ±0.1", p.Name, low, high)
		}
	}
}

func TestRecurrentLayersSkipPaddingAnywhere(t *testing.T) {
	const pad = 7
	layers := nn.Sequential{
		nn.Embedding{Vocabulary: 8, Width: 3},
		nn.LSTM{Hidden: 4, Bidirectional: true, Last: true, Masked: true, Pad: pad},
	}
	m, err := Of(nn.Net{Input: nn.Shape{4}, Loss: nn.SquaredError{}, Layer: layers})
	must(t, err)
	must(t, m.Compile(5))
	copy(kernels.As[float32](m.Inputs()[0].Data), []float32{
		0, 2, pad, pad,
		pad, pad, 0, 2,
		0, pad, 2, pad,
		0, 2, 2, pad,
		pad, pad, pad, pad,
	})
	out, err := m.Forward()
	must(t, err)
	rows := slices.Collect(slices.Chunk(kernels.As[float32](out.Data), 8))
	for i, want := range map[int][]float32{1: rows[0], 2: rows[0], 4: make([]float32, 8)} {
		if !(approx.MaxDiff(rows[i], want) < 1e-6) {
			t.Errorf("row %d is %v, want %v", i, rows[i], want)
		}
	}
	if !(approx.MaxDiff(rows[3], rows[0]) > 1e-4) {
		t.Errorf("a third token changes nothing: %v", rows[3])
	}
}

func TestRecurrentLayersTrainInAnyDivision(t *testing.T) {
	net := nn.Net{Input: nn.Shape{5}, Loss: nn.CrossEntropy{}, Layer: nn.Sequential{
		nn.Embedding{Vocabulary: stagedWords, Width: 4},
		nn.LSTM{Hidden: 4, Layers: 2, Dropout: 0.2, Masked: true, Pad: 3},
		nn.GRU{Hidden: 3, Bidirectional: true},
		nn.Linear{Out: stagedWords},
	}}
	want := stagedCurve(t, net, 1, worker.State{})
	if !(want[2]+want[3] < want[0]+want[1]) {
		t.Errorf("the loss does not fall in the second epoch: %v", want)
	}
	got := stagedCurve(t, net, 4, worker.State{Split: 2, Stages: 2, Recompute: true})
	if !slices.EqualFunc(got, want, func(a, b float64) bool { return approx.Close(a, b, 1e-5) }) {
		t.Errorf("%v, want %v", got, want)
	}
}

func TestRecurrentLayersRefuse(t *testing.T) {
	halve := nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(op.Slice{Axis: 1, End: 2, Step: 1}, x) })
	selfMasked := nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return nn.GRU{Hidden: 2}.ApplyMasked(b, x, x) })
	for want, layer := range map[string]nn.Layer{
		"LSTM expects batch × sequence × width": nn.Sequential{nn.Flatten{}, nn.LSTM{Hidden: 2}},
		"GRU has Hidden 0":                      nn.GRU{},
		"put a Dropout layer after it":          nn.GRU{Hidden: 2, Dropout: 0.5},
		"set Masked":                            nn.LSTM{Hidden: 2, Pad: 1},
		"pass a mask to ApplyMasked":            nn.Sequential{halve, nn.LSTM{Hidden: 2, Masked: true}},
		"GRU has a mask of shape":               selfMasked,
	} {
		_, err := Of(nn.Net{Input: nn.Shape{4, 3}, Loss: nn.SquaredError{}, Layer: layer})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
