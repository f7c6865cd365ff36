package imported

import (
	"flag"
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
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/translate"
)

var keep = flag.String("keep", "", "a `folder` for the trained files with their inputs and outputs, for scripts/interop/onnxtrained.py")

// stepped makes a step of gradient descent, and returns the weights.
func stepped(m *model.Model) (trained []checkpoint.Tensor) {
	grads := gradients(m)
	for _, p := range m.Params() {
		x := kernels.As[float32](p.Data)
		for i, g := range grads[p.Name] {
			x[i] -= 0.01 * max(-1, min(g, 1))
		}
		trained = append(trained, checkpoint.Tensor(p))
	}
	return trained
}

// answersAlike has the engine answer the rows that m has, by a file that takes f's inputs.
func answersAlike(t *testing.T, file []byte, f *File, m *model.Model) {
	t.Helper()
	e, err := engine.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	want, rows, at := outputs(m), kernels.As[float32](m.Inputs()[0].Data), 0
	both := &onnx.Model{Outputs: []onnx.Value{{Name: "want"}}, Tensors: []onnx.Tensor{tensor("want", []int{len(want)}, want...)}}
	var request []serving.Tensor
	for i, in := range f.inputs {
		x := serving.Tensor{Name: e.Inputs()[i].Name, Type: e.Inputs()[i].Type, Shape: append([]int{m.Rows()}, in.Shape...)}
		for row := range slices.Chunk(rows, f.Input().Size()) {
			x.Data = translate.Value{Type: in.Type}.Append(x.Data, row[at:][:in.Shape.Size()])
		}
		request, at = append(request, x), at+in.Shape.Size()
		both.Tensors = append(both.Tensors, onnx.Tensor{Name: x.Name, Type: in.Type, Shape: x.Shape, Data: x.Data})
	}
	answer, err := e.Run(request)
	if err != nil {
		t.Fatal(err)
	}
	if d := approx.MaxRelDiff(numbers(onnx.Tensor{Data: answer[0].Data}), want, 1); !(d <= 1e-5) {
		t.Errorf("the file's answers are off by %g", d)
	}
	if *keep != "" {
		name := filepath.Join(*keep, strings.ReplaceAll(t.Name(), "/", "-"))
		for end, data := range map[string][]byte{".onnx": file, ".case": must(both.Marshal())} {
			if err := os.WriteFile(name+end, data, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// saved is the model of a bundle that has the network after a step.
func saved(t *testing.T, net nn.Net, m *model.Model) []byte {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "model")
	version, err := export.Save(dir, export.Trained{Net: net, Tensors: stepped(m)})
	if err != nil {
		t.Fatal(err)
	}
	return must(os.ReadFile(filepath.Join(dir, bundle.ModelFile(version))))
}

func TestTrainedFilesAnswerAsTheModelDoes(t *testing.T) {
	for name, test := range folders(t, tiny) {
		f, torch := exported(test)
		t.Run(name+"/written back", func(t *testing.T) {
			m := must(fed(whole(f), tinyRows, torch["input"], torch["target"]))
			answersAlike(t, must(f.With(stepped(m))), f, m)
			if approx.MaxRelDiff(outputs(m), torch["output"], 1) < 1e-3 {
				t.Error("the step has changed nothing")
			}
		})
		t.Run(name+"/with a head", func(t *testing.T) {
			net := whole(f)
			net.Layer = nn.Sequential{f.Layer(), nn.Flatten{}, nn.Name("head", nn.Linear{Out: 3})}
			m := must(fed(net, tinyRows, torch["input"]))
			answersAlike(t, saved(t, net, m), f, m)
			if _, err := f.With(stepped(m)); err == nil || !strings.Contains(err.Error(), "no weight head.weight") {
				t.Errorf("a head is written back: %v", err)
			}
		})
	}
}

// A bundle has the file's operator set, in which some nodes of gorun's layers are written otherwise.
func TestHeadsAreWrittenInTheFilesOperatorSet(t *testing.T) {
	sum := nn.Func(func(b *nn.Builder, x nn.Value) nn.Value { return b.Op(op.Sum{Axes: op.DimsOf(1), Keep: true}, x) })
	for name, set := range map[string]int{"older": 11, "newer": 18} {
		t.Run(name, func(t *testing.T) {
			file := written(node("MatMul", "h", "x", "v"), node("Tanh", "y", "h"))
			file.Sets = []onnx.Set{{Version: set}}
			f := must(Options{}.of(file))
			net := whole(f)
			net.Layer = nn.Sequential{f.Until("h"), nn.Linear{Out: 4}, nn.RMSNorm{}, sum}
			m := must(fed(net, 2, []float32{1, 2, -1, .5}))
			data := saved(t, net, m)
			answersAlike(t, data, f, m)
			for _, n := range must(onnx.Parse(data)).Nodes {
				if operand := len(n.In) > 1; n.Op == "ReduceSum" && operand != (set >= 13) || n.Op == "ReduceMean" && operand != (set >= 18) {
					t.Errorf("in set %d, %s has %d operands", set, n.Op, len(n.In))
				}
			}
			net.Layer = nn.Sequential{f.Layer(), nn.LayerNorm{}}
			_, err := export.Save(t.TempDir(), export.Trained{Net: net, Tensors: stepped(must(fed(net, 2)))})
			if refused := err != nil && strings.Contains(err.Error(), "LayerNormalization from operator set 17"); refused != (set < 17) {
				t.Errorf("a layer norm in set %d: %v", set, err)
			}
		})
	}
}

func TestWeightsAreWrittenBackUnderTheFilesNames(t *testing.T) {
	test := folders(t, served+"exports.tar.zst")["bert-any-13"]
	f, rows, input, err := opened(test)
	if err != nil {
		t.Fatal(err)
	}
	m := must(fed(whole(f), rows, input))
	data := must(f.With(stepped(m)))
	answersAlike(t, data, f, m)
	after := must(onnx.Parse(data))
	for _, w := range must(onnx.Parse(test["model.onnx"])).Tensors {
		if after.Tensor(w.Name) == nil {
			t.Errorf("%s is gone", w.Name)
		}
	}
}
