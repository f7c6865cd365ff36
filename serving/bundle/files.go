package bundle

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// write writes the files of v, such as model.onnx and metrics.json, into the version directory dir. name is the
// model's name and number its version.
func (v Version) write(dir, name string, number int) error {
	model, err := v.File, error(nil)
	if model == nil {
		model, err = v.Model.Marshal()
	}
	if err != nil {
		return err
	}
	files := map[string][]byte{
		"model.onnx":       model,
		"MLmodel":          []byte(mlModel(v.Model)),
		"requirements.txt": []byte(requirements),
		"conda.yaml":       []byte(conda),
		"python_env.yaml":  []byte(pythonEnv),
	}
	documents := map[string]any{
		"metrics":       v.Metrics,
		"provenance":    v.Provenance,
		"config":        config(name, v.Preprocessing),
		"preprocessing": v.Preprocessing,
		"input_example": example(v.Model),
	}
	if v.Baseline != nil {
		documents["baseline"] = v.Baseline
	}
	for _, what := range slices.Sorted(maps.Keys(documents)) {
		if files[what+".json"], err = document(documents[what]); err != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
	}
	for file, data := range files {
		if err := replace(filepath.Join(dir, file), data); err != nil {
			return err
		}
	}
	if len(v.Weights) == 0 {
		return nil
	}
	weights := filepath.Join(dir, "model.safetensors")
	if err := checkpoint.WriteModel(weights, v.Weights, map[string]string{"format": "pt", "model": name, "version": fmt.Sprint(number)}); err != nil {
		return err
	}
	return os.Chmod(weights, 0o644) // like the other files, since servers run as a different user
}

func document(v any) ([]byte, error) {
	text, err := json.MarshalIndent(v, "", "  ")
	return append(text, '\n'), err
}

// example returns the contents of input_example.json: the smallest valid input of m, filled with zeros and empty
// strings. It uses the format of MLflow 2.16 and later, with one array per input name.
func example(m *onnx.Model) map[string]any {
	inputs := make(map[string]any)
	for _, v := range m.Inputs {
		var nothing any = 0.0
		if v.Type == onnx.String {
			nothing = ""
		}
		inputs[v.Name] = filled(v.Shape, nothing)
	}
	return inputs
}

// filled returns nested arrays of the given shape, filled with one value. Dynamic dimensions get size 1.
func filled(shape []onnx.Dim, with any) any {
	if len(shape) == 0 {
		return with
	}
	size := shape[0].Size
	if shape[0].Name != "" {
		size = 1
	}
	list := make([]any, size)
	for i := range list {
		list[i] = filled(shape[1:], with)
	}
	return list
}

// The Python packages needed to run the model outside gorun. Newer versions also work.
const (
	requirements = "mlflow>=2.0\nnumpy>=1.22\nonnx>=1.12\nonnxruntime>=1.12\n"
	pythonEnv    = "python: \"3.10\"\nbuild_dependencies:\n- pip\n- setuptools\n- wheel\ndependencies:\n- -r requirements.txt\n"
	conda        = "name: mlflow-env\nchannels:\n- conda-forge\ndependencies:\n- python=3.10\n- pip\n- pip:\n  - -r requirements.txt\n"
)

// mlModel returns the MLmodel file, which lists the model's MLflow flavors and signature.
func mlModel(m *onnx.Model) string {
	signature := func(values []onnx.Value) string {
		type spec struct {
			Dtype string `json:"dtype"`
			Shape []int  `json:"shape"`
		}
		type column struct {
			Name string `json:"name"`
			Type string `json:"type"`
			Spec spec   `json:"tensor-spec"`
		}
		columns := make([]column, 0, len(values))
		for _, v := range values {
			if v.Type == 0 {
				continue // MLflow cannot describe non-tensor values
			}
			shape := make([]int, len(v.Shape))
			for k, d := range v.Shape {
				shape[k] = d.Size
				if d.Name != "" {
					shape[k] = -1
				}
			}
			kind := v.Type.String()
			if v.Type == onnx.String {
				kind = "str" // numpy's name for the type
			}
			columns = append(columns, column{v.Name, "tensor", spec{kind, shape}})
		}
		text, _ := json.Marshal(columns) // strings and numbers always marshal
		return string(text)
	}
	return "flavors:\n" +
		"  onnx:\n    data: model.onnx\n    onnx_version: 1.12.0\n    providers:\n    - CPUExecutionProvider\n" +
		"  python_function:\n    data: model.onnx\n    loader_module: mlflow.onnx\n    env:\n      conda: conda.yaml\n      virtualenv: python_env.yaml\n" +
		"saved_input_example_info:\n  artifact_path: input_example.json\n  type: ndarray\n" +
		"signature:\n  inputs: '" + signature(m.Inputs) + "'\n  outputs: '" + signature(m.Outputs) + "'\n"
}

// kind returns the type name of an input or output. Besides tensors, ONNX has sequences, such as sequences of maps.
func kind(v onnx.Value) string {
	if v.Type == 0 {
		return "sequence"
	}
	return v.Type.String()
}

// rowShape returns the declared shape of v without its batch dimension.
func rowShape(v onnx.Value) []onnx.Dim { return v.Shape[min(1, len(v.Shape)):] }

func readme(name string, m *onnx.Model) string {
	var b strings.Builder
	by := "trained with gorun"
	if m.Producer != "gorun" {
		by = "from " + cmp.Or(m.Producer, "another program")
	}
	fmt.Fprintf(&b, "# %s\n\nA model %s. Each numbered folder is a version.\n\n", name, by)
	for _, side := range []struct {
		what   string
		values []onnx.Value
	}{{"takes", m.Inputs}, {"answers", m.Outputs}} {
		for _, v := range side.values {
			if v.Type == 0 {
				fmt.Fprintf(&b, "It %s `%s`: a %s.\n", side.what, v.Name, kind(v))
				continue
			}
			rows := "rows"
			if len(v.Shape) > 0 && v.Shape[0].Size > 1 {
				rows = strconv.Itoa(v.Shape[0].Size)
			}
			fmt.Fprintf(&b, "It %s `%s`: %v, %s", side.what, v.Name, v.Type, rows)
			for _, d := range rowShape(v) {
				if d.Name != "" {
					b.WriteString(" × any number")
				} else {
					fmt.Fprintf(&b, " × %d", d.Size)
				}
			}
			b.WriteString(".\n")
		}
	}
	weights := ", any ONNX runtime takes `model.onnx`, and torch or Hugging Face tools take `model.safetensors`"
	if m.Producer != "gorun" {
		weights = ", and any ONNX runtime takes `model.onnx`"
	}
	fmt.Fprintf(&b, "\n```\ngorun serve %s                      # on this machine\nsha256sum -c SHA256SUMS               # is it what was written?\n```\n\n"+
		"Triton and KServe take the folder as a model of their repository, MLflow takes a version%s.\n", name, weights)
	return b.String()
}
