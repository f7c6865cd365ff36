package family_test

import (
	"encoding/binary"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// The batches in testdata, which scripts/fixtures/families.py has written.
const (
	rows      = 3
	length    = 12
	separator = 3
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// tensors are those of a file, and an nn.Weights.
type tensors map[string]op.View

func (w tensors) Read(name string, to []float32)             { copy(to, w[name].Data) }
func (w tensors) Share(name string) ([]float32, bool, error) { return w[name].Data, false, nil }
func (w tensors) Digest() (string, error)                    { return "test", nil }

func (w tensors) Shapes() map[string]nn.Shape {
	shapes := make(map[string]nn.Shape)
	for name, v := range w {
		shapes[name] = v.Shape
	}
	return shapes
}

// read is the tensors of a file that a description uses, under its names.
func read(path string, d family.Description) tensors {
	stored, _, err := checkpoint.ReadModel(path)
	w := make(tensors)
	for _, x := range must(stored, err) {
		if name, used := d.Name(x.Name); used {
			w[name] = op.View{Shape: x.Shape, Data: kernels.As[float32](x.Data)}
		}
	}
	return w
}

// configOf is a tiny model's config.json, with the settings of a JSON object in the place of its own.
func configOf(name, changes string) []byte {
	var config, changed map[string]any
	must(0, json.Unmarshal(must(os.ReadFile(filepath.Join("testdata", name, "config.json"))), &config))
	must(0, json.Unmarshal([]byte(changes), &changed))
	maps.Copy(config, changed)
	return must(json.Marshal(config))
}

// tiny is a model of testdata with its batch in place.
type tiny struct {
	*model.Model
	net  nn.Net
	want tensors // input, target, logits, and each parameter's gradient
}

func load(name, changes string, classes ...string) tiny {
	f := must(family.Read(configOf(name, changes)))
	d := must(f.Describe(family.Task{Length: length, Classes: classes, Separator: separator}))
	base := &nn.Base{Weights: read(filepath.Join("testdata", name, "model.safetensors"), d)}
	if classes != nil {
		base.New = d.Head
	}
	m := tiny{net: nn.Net{Input: d.Input, Layer: d.Layer, Loss: d.Loss, Base: base}, want: read(filepath.Join("testdata", name+".safetensors"), d)}
	m.Model = must(model.Of(m.net))
	must(0, m.Compile(rows))
	copy(kernels.As[float32](m.Inputs()[0].Data), m.want["input"].Data)
	if classes == nil {
		copy(kernels.As[float32](m.Inputs()[1].Data), m.want["target"].Data)
	}
	m.Draw(1, 0, []int{0, 1, 2})
	return m
}

func (m tiny) logits() []float32 { return slices.Clone(kernels.As[float32](must(m.Forward()).Data)) }

func (m tiny) loss() float64 { return must(m.Backward(func(int, []float32) {})) }

// counted is the number of targets that count, in rows: what the sum of the gradients is divided by.
func (m tiny) counted() float32 {
	targets := m.want["target"].Data
	counted := slices.DeleteFunc(slices.Clone(targets), func(y float32) bool { return y < 0 })
	return float32(rows*len(counted)) / float32(len(targets))
}

// each runs a test for each tiny model.
func each(t *testing.T, test func(t *testing.T, name string)) {
	configs := must(filepath.Glob("testdata/*/config.json"))
	if len(configs) == 0 {
		t.Fatal("testdata has no models")
	}
	for _, config := range configs {
		name := filepath.Base(filepath.Dir(config))
		t.Run(name, func(t *testing.T) { test(t, name) })
	}
}

func TestLogitsAndGradientsAreTorchs(t *testing.T) {
	each(t, func(t *testing.T, name string) {
		m := load(name, "{}")
		logits, gradients := approx.MaxDiff(m.logits(), m.want["logits"].Data), 0.0
		if !(logits <= 1e-4) {
			t.Errorf("logits are %.2g from torch's, want 1e-4 at most", logits)
		}
		params, seen := m.Params(), 0
		must(m.Backward(func(i int, sum []float32) {
			mean := slices.Clone(sum)
			for j := range mean {
				mean[j] /= m.counted()
			}
			d := approx.MaxDiff(mean, m.want[params[i].Name].Data)
			if !(d <= 1e-5) {
				t.Errorf("the gradient of %s is %.2g from torch's, want 1e-5 at most", params[i].Name, d)
			}
			gradients, seen = max(gradients, d), seen+1
		}))
		if want := len(m.want) - 3; seen != want {
			t.Errorf("%d parameters have a gradient, torch has %d", seen, want)
		}
		t.Logf("logits within %.2g, gradients within %.2g", logits, gradients)
	})
}

func TestTheEngineAnswersAsTorch(t *testing.T) {
	each(t, func(t *testing.T, name string) {
		m := load(name, "{}")
		weights := m.net.Base.Weights.(tensors)
		written := must(export.Network(m.net, name, func(name string) ([]float32, error) { return weights[name].Data, nil }))
		e := must(engine.Load(must(onnx.Parse(must(written.Marshal())))))
		for _, n := range []int{rows, 1} {
			input, want := m.want["input"].Data, m.want["logits"].Data
			in := serving.Tensor{Name: export.Input, Type: serving.FP32, Shape: append([]int{n}, m.net.Input...)}
			in.Data = must(binary.Append(nil, binary.LittleEndian, input[len(input)/rows*(rows-n):]))
			out := must(e.Run([]serving.Tensor{in}))[0].Data
			got := make([]float32, len(out)/4)
			must(binary.Decode(out, binary.LittleEndian, got))
			if d := approx.MaxDiff(got, want[len(want)/rows*(rows-n):]); !(d <= 1e-4) {
				t.Errorf("%d rows: logits are %.2g from torch's, want 1e-4 at most", n, d)
			}
		}
	})
}

// Every model takes a new head, and the config.json that goes with it describes that head.
func TestNewHead(t *testing.T) {
	classes := []string{"a", "b", "c", "d", `"é"`}
	each(t, func(t *testing.T, name string) {
		m := load(name, "{}", classes...)
		if got := len(m.logits()); got != rows*len(classes) {
			t.Errorf("%d logits, want %d × %d", got, rows, len(classes))
		}
		if loss := m.loss(); !(loss > 0 && loss < 100) {
			t.Errorf("the loss is %g", loss)
		}
		d := must(must(family.Read(configOf(name, "{}"))).Describe(family.Task{Classes: classes}))
		if saved := must(family.Read(d.Config)); !slices.Equal(saved.Labels, classes) || saved.Writes {
			t.Errorf("the saved model has %+v, want the labels %q", saved.Traits, classes)
		}
	})
}

// Each dropout of a config.json changes training, and none changes evaluation.
func TestDropouts(t *testing.T) {
	for name, settings := range map[string]string{
		"gpt2":                  "embd_pdrop attn_pdrop resid_pdrop",
		"llama":                 "attention_dropout",
		"bert-classifier":       "hidden_dropout_prob attention_probs_dropout_prob classifier_dropout",
		"distilbert-classifier": "dropout attention_dropout seq_classif_dropout",
		"vit":                   "hidden_dropout_prob attention_probs_dropout_prob",
	} {
		plain := load(name, "{}")
		for setting := range strings.FieldsSeq(settings) {
			m := load(name, `{"`+setting+`": 0.5}`)
			if !slices.Equal(m.logits(), plain.logits()) {
				t.Errorf("%s: %s changes evaluation", name, setting)
			}
			if m.loss() == plain.loss() {
				t.Errorf("%s: %s doesn't change training", name, setting)
			}
		}
	}
}

// Files of transformers' earlier releases spell the same model differently.
func TestOldSpellings(t *testing.T) {
	for name, changes := range map[string]string{
		"llama2": `{"rope_parameters": null, "rope_scaling": {"type": "linear", "factor": 2}, "head_dim": null, "num_key_value_heads": null}`,
		"llama3": `{"rope_parameters": null, "rope_theta": 500, "rope_scaling": {"rope_type": "llama3", "factor": 8,
			"low_freq_factor": 1, "high_freq_factor": 4, "original_max_position_embeddings": 64}}`,
		"qwen2": `{"rope_parameters": null, "rope_scaling": null, "layer_types": null}`,
		"qwen3": `{"sliding_window": 2, "max_window_layers": 0, "layer_types": null}`,
		"vit":   `{"image_size": [12, 12]}`,
	} {
		m := load(name, changes)
		if d := approx.MaxDiff(m.logits(), m.want["logits"].Data); !(d <= 1e-4) {
			t.Errorf("%s with %s: logits are %.2g from torch's", name, changes, d)
		}
	}
}
