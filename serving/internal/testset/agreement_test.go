package testset_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/evaluate"
	"github.com/gorun-ml/gorun/serving/explain"
	"github.com/gorun-ml/gorun/serving/loader"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/serving/predict"
	"github.com/gorun-ml/gorun/serving/quantize"
)

// The first two rows have scores of 0.3 and -0.3 in a binary model, which look like probabilities or logits.
const rows = "a,b,c\n0,0.3,0\n0.3,0,0\n0,2,0\n0,0,2\n2,0,0\n"

func encode(values any) []byte {
	data, _ := binary.Append(nil, binary.LittleEndian, values)
	return data
}

func node(op, in, out string, attributes ...onnx.Attribute) onnx.Node {
	return onnx.Node{Op: op, Name: out, In: strings.Fields(in), Out: []string{out}, Attributes: attributes}
}

func output(name string, t onnx.Type, width ...int) onnx.Value {
	v := onnx.Value{Name: name, Type: t, Shape: []onnx.Dim{{Name: "rows"}}}
	for _, size := range width {
		v.Shape = append(v.Shape, onnx.Dim{Size: size})
	}
	return v
}

// model returns a quantizable graph with the given outputs, which it computes from the three columns of x.
func model(outputs ...onnx.Value) *onnx.Model {
	wide, narrow, signs := make([]float32, 3*32), make([]float32, 32*3), make([]float32, 32)
	for i, sign := range []float32{-1, 1, -1} {
		wide[i*32+i], narrow[i*3+i], signs[i] = 1, 1, sign
	}
	flat := []onnx.Attribute{{Name: "axis", Value: int64(1)}, {Name: "keepdims", Value: int64(0)}}
	to := func(t onnx.Type) onnx.Attribute { return onnx.Attribute{Name: "to", Value: int64(t)} }
	return &onnx.Model{
		Name: "m", Inputs: []onnx.Value{output("x", onnx.Float32, 3)}, Outputs: outputs,
		Tensors: []onnx.Tensor{
			{Name: "wide", Type: onnx.Float32, Shape: []int{3, 32}, Data: encode(wide)},
			{Name: "narrow", Type: onnx.Float32, Shape: []int{32, 3}, Data: encode(narrow)},
			{Name: "binary", Type: onnx.Float32, Shape: []int{32, 1}, Data: encode(signs)},
			{Name: "ids", Type: onnx.Int64, Shape: []int{3}, Data: encode([]int64{1, 2, -7})},
			{Name: "big", Type: onnx.Int64, Shape: []int{3}, Data: encode([]int64{1e9, 1e9 + 1, 1e9 + 2})},
			{Name: "words", Type: onnx.String, Shape: []int{3}, Data: serving.AppendString(serving.AppendString(serving.AppendString(nil, "ant"), "bee"), "cat")},
		},
		Nodes: []onnx.Node{
			node("MatMul", "x wide", "hidden"), node("MatMul", "hidden narrow", "logits"), node("Softmax", "logits", "p"),
			node("Cast", "p", "half", to(onnx.Float16)), node("Cast", "logits", "double", to(onnx.Float64)),
			node("ArgMax", "p", "index", flat...), node("Gather", "ids index", "id"), node("Gather", "big index", "label"),
			node("Gather", "words index", "word"), node("MatMul", "hidden binary", "one"), node("Sigmoid", "one", "chance"),
		},
	}
}

func write(t *testing.T, name, text string) {
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// predicted returns the label and probability that a batch job writes for each row.
func predicted(t *testing.T) (labels, probabilities []string) {
	r := predict.Request{Bundle: "m", Input: "x.csv", Output: "out.csv", Batch: 2, Answers: []string{predict.Label, predict.Probability}}
	p := must(predict.New(r, engine.Open))
	_, claim, err := p.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer claim.Close()
	w := must(predict.NewWorker(p, engine.Open))
	if err := w.Part(0); err != nil {
		t.Fatal(err)
	}
	if err := w.Finish(); err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Fields(string(must(os.ReadFile("out.csv"))))[1:] {
		label, probability, _ := strings.Cut(line, ",")
		labels, probabilities = append(labels, label), append(probabilities, probability)
	}
	return labels, probabilities
}

// quantizeBadly calibrates on samples that clip every input to zero, and returns what is measured.
func quantizeBadly(t *testing.T, trial quantize.Trial) (measured []quantize.Measured) {
	write(t, "negative.csv", "a,b,c\n-1,-1,-1\n")
	r := quantize.Request{Bundle: "m", Version: 1, Kind: quantize.Static, Trial: trial, Calibrate: "negative.csv", Output: "small", Drop: 0.1}
	err := r.Make(func(all []quantize.Measured) error {
		measured = all
		return nil
	})
	if err == nil || !strings.Contains(err.Error(), "the drop exceeds") {
		t.Fatalf("quantizing gives %+v, %v; want a refusal", measured, err)
	}
	return measured
}

func TestCommandsAgreeOnClasses(t *testing.T) {
	p, three, two := output("p", onnx.Float32, 3), []string{"x", "y", "z"}, []string{"no", "yes"}
	for name, c := range map[string]struct {
		model       *onnx.Model
		names       []string
		want, truth string // the last label is wrong
	}{
		"logits":             {model(output("logits", onnx.Float32, 3)), nil, "1 0 1 2 0", "1 0 1 2 1"},
		"float16":            {model(output("half", onnx.Float16, 3)), three, "y x y z x", "y x y z y"},
		"float64":            {model(output("double", onnx.Float64, 3)), three, "y x y z x", "1 0 1 2 1"},
		"index first":        {model(output("index", onnx.Int64), p), []string{"1", "2", "3"}, "2 1 2 3 1", "2 1 2 3 2"},
		"values first":       {model(output("id", onnx.Int64), p), nil, "2 1 2 -7 1", "2 1 2 -7 0"},
		"renamed values":     {model(output("id", onnx.Int64), p), three, "y x y z x", "2 1 2 -7 2"},
		"large values":       {model(output("label", onnx.Int64), p), nil, "1000000001 1000000000 1000000001 1000000002 1000000000", "1000000001 1000000000 1000000001 1000000002 1000000001"},
		"strings first":      {model(output("word", onnx.String), p), nil, "bee ant bee cat ant", "bee ant bee cat dog"},
		"binary logit":       {model(output("one", onnx.Float32, 1)), two, "yes no yes no no", "1 0 1 0 1"},
		"booleans":           {model(output("one", onnx.Float32, 1)), []string{"0", "1"}, "1 0 1 0 0", "True False True False True"},
		"binary probability": {model(output("chance", onnx.Float32, 1)), two, "yes no yes no no", "yes no yes no yes"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			write(t, "x.csv", rows)
			write(t, "y.csv", "y\n"+strings.ReplaceAll(c.truth, " ", "\n")+"\n")
			must(bundle.Write("m", bundle.Version{Model: c.model, Preprocessing: &bundle.Preprocessing{Labels: c.names}}))
			want, chance := strings.Fields(c.want), math.Exp(2)/(math.Exp(2)+2)
			if len(c.names) == 2 {
				chance = 1 / (1 + math.Exp(-2))
			}
			if labels, probabilities := predicted(t); !slices.Equal(labels, want) || probabilities[2][:4] != fmt.Sprint(chance)[:4] {
				t.Errorf("predict: %v with %v, want %v with %.3f in row 3", labels, probabilities, want, chance)
			}

			v := must((&loader.Loader{Open: engine.Open, Workers: 1, Rows: 8, Waiting: 1}).Load("m", 1))
			defer v.Queue.Close()
			run := func(in []serving.Tensor) ([]serving.Tensor, error) {
				a := v.Answer(t.Context(), in)
				return a.Out, a.Err
			}
			in := must(predict.Rows("x.csv", nil, v.Inputs()))[0]
			if got := must(predict.NewChooser(v.About().Labels, v.Queue.Outputs()).Choose(must(run(in)))); !slices.Equal(got, want) {
				t.Errorf("serve logs %v, want %v", got, want)
			}
			x := must(v.Explainer.Explain(t.Context(), run, []serving.Tensor{in[0].Part(3, 4)}, explain.Options{Method: explain.Occlusion}))
			if len(c.names) != 2 && x.Class != want[3] {
				t.Errorf("serve explains the class %s in row 4, want %s", x.Class, want[3])
			}

			scores := must((&evaluate.Set{Test: "x.csv", Labels: "y.csv"}).Score(t.Context(), "m", 1))
			if !slices.Equal(scores.Rows, []float64{1, 1, 1, 1, 0}) {
				t.Errorf("the gate finds the rows %v right, want all but the last", scores.Rows)
			}
			if got := quantizeBadly(t, quantize.Trial{Test: "x.csv", Labels: "y.csv", Open: engine.Open})[0].Accuracy; got != 0.8 {
				t.Errorf("measured accuracy %v, want 0.8", got)
			}
		})
	}
}

func TestQuantizeNoticesARuinedRegression(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "x.csv", rows)
	must(bundle.Write("m", bundle.Version{Model: model(output("one", onnx.Float32, 1))}))
	trial := quantize.Trial{Test: "x.csv", Open: engine.Open}
	quantizeBadly(t, trial)
	r := quantize.Request{Bundle: "m", Version: 1, Kind: quantize.Static, Trial: trial, Output: "small"}
	if err := r.Make(func([]quantize.Measured) error { return nil }); err != nil {
		t.Errorf("with good calibration: %v", err)
	}
}
