package explain

import (
	"bytes"
	"context"
	"errors"
	"image/png"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/texts"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func floats(values ...float64) (data []byte) {
	for _, v := range values {
		data = must(appendNumber(data, v, serving.FP32))
	}
	return data
}

func weights(name string, values []float64, shape ...int) onnx.Tensor {
	return onnx.Tensor{Name: name, Type: onnx.Float32, Shape: shape, Data: floats(values...)}
}

func normal(r *rand.Rand, n int, deviation float64) (x []float64) {
	for range n {
		x = append(x, r.NormFloat64()*deviation)
	}
	return x
}

func node(op, in, out string, attributes ...onnx.Attribute) onnx.Node {
	return onnx.Node{Op: op, Name: out, In: strings.Fields(in), Out: []string{out}, Attributes: attributes}
}

// subject is a model from x to y, ready to be explained.
type subject struct {
	*Explainer
	engine serving.Engine
}

func subjectOf(about Model, shape []int, tensors []onnx.Tensor, nodes ...onnx.Node) subject {
	dims := []onnx.Dim{{Name: "rows"}}
	for _, d := range shape {
		dims = append(dims, onnx.Dim{Size: d})
	}
	file := must((&onnx.Model{
		Name: "m", Tensors: tensors, Nodes: nodes,
		Inputs: []onnx.Value{{Name: "x", Type: onnx.Float32, Shape: dims}}, Outputs: []onnx.Value{{Name: "y", Type: onnx.Float32}},
	}).Marshal())
	e := must(engine.Open(file))
	m := Of(e)
	m.File, m.Prepared, m.Baseline = func() ([]byte, error) { return file, nil }, about.Prepared, about.Baseline
	return subject{New(m), e}
}

func (s subject) explain(ctx context.Context, o Options, x ...float64) (*Explanation, error) {
	row := rowOf(s.model.Inputs[0])
	row.Data = floats(x...)
	return s.Explain(ctx, s.engine.Run, []serving.Tensor{row}, o)
}

// linear has the weights 1, 2, 3 for "no" and −2, 0.5, 4 for "yes". Its columns have the means 1, 0 and 2.
func linear() subject {
	return subjectOf(Model{
		Prepared: &bundle.Preprocessing{Columns: []string{"a", "b", "c"}, Labels: []string{"no", "yes"}},
		Baseline: []baseline.Distribution{{Name: "x.0", Mean: 1}, {Name: "x.1"}, {Name: "x.2", Mean: 2}},
	}, []int{3}, []onnx.Tensor{weights("w", []float64{1, -2, 2, 0.5, 3, 4}, 3, 2), weights("b", []float64{7, 8}, 2)}, node("Gemm", "x w b", "y"))
}

func TestLinearModelsGetTheirExactAttributions(t *testing.T) {
	s := linear()
	for _, method := range []Method{Gradients, Occlusion} {
		for _, c := range []struct {
			o     Options
			class string
			want  []float64
		}{
			{Options{}, "yes", []float64{4, 1, 12}},
			{Options{Class: "no"}, "no", []float64{-2, 4, 9}},
			{Options{Class: "0", Reference: must(s.Reference([]float64{0}))}, "no", []float64{-1, 4, 15}},
		} {
			c.o.Method = method
			x := must(s.explain(t.Context(), c.o, -1, 2, 5))
			if x.Class != c.class || approx.MaxDiff(x.Attributions, c.want) > 1e-4 || !approx.Equal(x.Gap, 0, 1e-4) || x.Name(x.Strongest(1)[0]) != "c" {
				t.Errorf("%s: %+v, want %v for %s", method, x, c.want, c.class)
			}
		}
	}
}

func TestTheReferenceOfATable(t *testing.T) {
	e := New(Model{
		Inputs:   []serving.Spec{{Name: "x", Type: serving.FP32, Shape: []int{serving.Open, 4}}},
		Prepared: &bundle.Preprocessing{Columns: []string{"a", "b", "kind", "d"}, Table: &bundle.Table{Categories: map[string][]string{"kind": {"k"}}}},
		Baseline: []baseline.Distribution{{Name: "a", Mean: 3, Columns: []baseline.Column{
			{Of: baseline.Number, At: 1, Mean: 5}, {Of: baseline.Number, At: 2, Mean: 1}, {Of: baseline.Number, At: 3, Mean: 1, Output: true},
		}}},
	})
	got := must(filled([]serving.Tensor{rowOf(e.model.Inputs[0])}, e.neutralValue()))[0]
	if !bytes.Equal(got.Data, floats(3, 5, math.NaN(), math.NaN())) {
		t.Errorf("%v, want 3, 5 and two missing values", numbers(got))
	}
}

func convolutional(r *rand.Rand) subject {
	two := []int64{2, 2}
	return subjectOf(Model{}, []int{1, 16, 16}, []onnx.Tensor{
		weights("f", normal(r, 36, 0.5), 4, 1, 3, 3), weights("fb", normal(r, 4, 0.5), 4), weights("w", normal(r, 196*3, 0.1), 196, 3),
	}, node("Conv", "x f fb", "c"), node("Relu", "c", "r"),
		node("MaxPool", "r", "p", onnx.Attribute{Name: "kernel_shape", Value: two}, onnx.Attribute{Name: "strides", Value: two}),
		node("Flatten", "p", "flat"), node("MatMul", "flat w", "z"), node("Softmax", "z", "y"))
}

func TestIntegratedGradientsAddUp(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	residual := subjectOf(Model{}, []int{20}, []onnx.Tensor{
		weights("w1", normal(r, 400, 0.4), 20, 20), weights("b1", normal(r, 20, 1), 20), weights("w2", normal(r, 100, 0.4), 20, 5),
	}, node("Gemm", "x w1 b1", "h"), node("Relu", "h", "r"), node("Add", "r x", "s"), node("MatMul", "s w2", "y"))
	for name, s := range map[string]subject{"ReLU": residual, "CNN": convolutional(r)} {
		r, worst, steps := rand.New(rand.NewPCG(3, 4)), 0.0, 0
		for range 20 {
			x := must(s.explain(t.Context(), Options{}, normal(r, s.model.Inputs[0].Row(), 1)...))
			off := approx.Diff(sum(x.Attributions)/(x.Value-x.Base), 1)
			if x.Method != Gradients || !(off <= 0.01) {
				t.Errorf("%s by %s: off by %.2g after %d steps, want 0.01 at most", name, x.Method, off, x.Steps)
			}
			worst, steps = max(worst, off), max(steps, x.Steps)
		}
		t.Logf("%s: off by %.2f %% and %d steps at most", name, 100*worst, steps)
		if steps == firstSteps {
			t.Errorf("%s: no row needed more steps", name)
		}
	}
}

func TestAPatchIsFoundAndDrawn(t *testing.T) {
	w := make([]float64, 3*28*28)
	w[28*28+5*28+20], w[9*28+2] = 6, -3 // green at 20, 5 and red at 2, 9
	s := subjectOf(Model{}, []int{3, 28, 28}, []onnx.Tensor{weights("w", w, len(w), 1)}, node("Flatten", "x", "f"), node("MatMul", "f w", "y"))
	x := must(s.explain(t.Context(), Options{Method: Occlusion}, slices.Repeat([]float64{1}, len(w))...))
	if n := len(x.Strongest(100)); n != 24 || x.Attributions[4*28+21] != 0.5 || x.Gap != 0 {
		t.Errorf("%d numbers have attributions, one of them %v: want two patches of 12, and 0.5", n, x.Attributions[4*28+21])
	}
	picture := must(png.Decode(bytes.NewReader(must(x.HeatMap()))))
	for at, want := range map[[2]int]int{{20, 5}: 1, {2, 9}: -1, {5, 20}: 0} {
		if r, _, b, _ := picture.At(8*at[0], 8*at[1]).RGBA(); min(max(int(r)-int(b), -1), 1) != want {
			t.Errorf("pixel %v has red %d and blue %d", at, r, b)
		}
	}
}

func TestWordsAreLeftOut(t *testing.T) {
	h := bundle.Hashing{Function: texts.FNV1a, Words: texts.Words, NGrams: []int{1}, Buckets: 1000, Most: 8}
	prize, w := make([]int, 8), make([]float64, 1000)
	texts.Hash("prize", h, prize)
	w[prize[0]] = 3
	s := subjectOf(Model{Prepared: &bundle.Preprocessing{Hashing: &h}}, []int{8}, []onnx.Tensor{weights("w", w, 1000), weights("all", slices.Repeat([]float64{1}, 8), 8, 1)},
		node("Cast", "x", "i", onnx.Attribute{Name: "to", Value: int64(onnx.Int64)}), node("Gather", "w i", "e"), node("MatMul", "e all", "y"))
	explain := func(text string, o Options) (*Explanation, error) {
		return s.Explain(t.Context(), s.engine.Run, []serving.Tensor{{Name: "x", Type: serving.BYTES, Shape: []int{1}, Data: serving.AppendString(nil, text)}}, o)
	}
	for text, want := range map[string][]float64{"win a  Prize\nnow": {0, 0, 3, 0}, "Prize": {3}, " ": {}} {
		if x := must(explain(text, Options{})); approx.MaxDiff(x.Attributions, want) > 1e-4 || len(want) > 0 && x.Name(x.Strongest(1)[0]) != "Prize" {
			t.Errorf("%q: %+v, want %v", text, x, want)
		}
	}
	if _, err := explain("a", Options{Method: Gradients}); err == nil || !strings.HasSuffix(err.Error(), "it takes tokens: use occlusion") {
		t.Error(err)
	}
	if _, err := explain(strings.Repeat("a ", maxHidden+1), Options{}); err == nil || !strings.Contains(err.Error(), "too long") {
		t.Error(err)
	}
}

func TestAnAnswerWithoutFractionsChangesOrNot(t *testing.T) {
	s := subjectOf(Model{}, []int{3}, nil, node("ArgMax", "x", "y", onnx.Attribute{Name: "axis", Value: int64(1)}))
	if x := must(s.explain(t.Context(), Options{}, 1, 5, 2)); approx.MaxDiff(x.Attributions, []float64{0, 1, 0}) > 1e-4 {
		t.Errorf("%+v", x)
	}
}

func TestRefusals(t *testing.T) {
	s := linear()
	scaled := subjectOf(Model{}, []int{3}, nil, node("ai.onnx.ml.Normalizer", "x", "y", onnx.Attribute{Name: "norm", Value: "L1"}))
	for want, c := range map[string]struct {
		subject
		o Options
	}{
		"treeshap can't explain this model: the model has no trees: use gradients": {s, Options{Method: TreeSHAP}},
		"node y (ai.onnx.ml.Normalizer) has no gradient: use occlusion":            {scaled, Options{Method: Gradients}},
		`unknown method "lime"`:     {s, Options{Method: "lime"}},
		`no class "2"`:              {s, Options{Class: "2"}},
		"reference must be one row": {s, Options{Reference: []serving.Tensor{{Type: serving.FP32, Shape: []int{1, 2}}}}},
	} {
		if _, err := c.explain(t.Context(), c.o, 1, 2, 3); !errors.As(err, new(*serving.BadRequest)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if _, err := s.explain(ended, Options{}, 1, 2, 3); !errors.Is(err, context.Canceled) {
		t.Errorf("after the end: %v", err)
	}
}
