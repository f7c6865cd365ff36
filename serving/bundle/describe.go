package bundle

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// A Description summarizes one version of a bundle.
type Description struct {
	Model         string                  `json:"model"`
	Version       int                     `json:"version"`
	Bytes         int64                   `json:"bytes"`  // total size of the version's files
	SHA256        string                  `json:"sha256"` // digest of model.onnx
	Parameters    int                     `json:"parameters"`
	Trees         int                     `json:"trees,omitempty"` // number of decision trees
	Inputs        []Port                  `json:"inputs"`
	Outputs       []Port                  `json:"outputs"`
	Metrics       map[string]float64      `json:"metrics"`
	Provenance    map[string]string       `json:"provenance"`
	Preprocessing *Preprocessing          `json:"preprocessing"`
	Baseline      []baseline.Distribution `json:"baseline"` // input and output distributions; null without samples
	Modules       map[string]string       `json:"modules"`  // Go module versions of the program that wrote the version
	Signed        bool                    `json:"signed"`   // whether the bundle as a whole has a signature
}

// A Port describes an input or output of a model. The first dimension is the batch dimension. Dynamic dimensions,
// including that one, are -1.
type Port struct {
	Name  string `json:"name"`
	Type  string `json:"type"`
	Shape []int  `json:"shape"`
}

// String formats the port for display, as in "input float32[rows,784]".
func (p Port) String() string {
	s := p.Name + " " + p.Type + "["
	for i, d := range p.Shape {
		if i > 0 {
			s += ","
		}
		switch {
		case d >= 0:
			s += strconv.Itoa(d)
		case i == 0:
			s += "rows"
		default:
			s += "?"
		}
	}
	return s + "]"
}

// Describe returns a summary of one version of the bundle dir. The bundle must have passed Verify.
func Describe(dir string, number int) (Description, error) {
	d := Description{Model: Name(dir), Version: number}
	m, err := Load(dir, number)
	if err != nil {
		return d, err
	}
	d.Inputs, d.Outputs, d.Trees = ports(m.Inputs), ports(m.Outputs), trees(m)
	for _, t := range m.Tensors {
		if t.Type == onnx.Float32 || t.Type == onnx.Float16 || t.Type == onnx.Int8 {
			n, err := onnx.Elements(t.Shape)
			if err != nil {
				return d, err
			}
			d.Parameters += n
		}
	}
	if d.Metrics, err = Metrics(dir, number); err != nil {
		return d, err
	}
	if d.Provenance, err = Provenance(dir, number); err != nil {
		return d, err
	}
	if err := read(dir, number, "preprocessing.json", &d.Preprocessing); err != nil {
		return d, err
	}
	if err := read(dir, number, "baseline.json", &d.Baseline); err != nil {
		return d, err
	}
	if d.Modules, err = Modules(dir, number); err != nil {
		return d, err
	}
	signed, err := Signature(dir)
	if err != nil {
		return d, err
	}
	d.Signed = signed != nil
	folder := filepath.Join(dir, strconv.Itoa(number))
	if d.SHA256, err = FileDigest(filepath.Join(folder, "model.onnx")); err != nil {
		return d, fmt.Errorf("bundle %s: %w", dir, err)
	}
	files, err := list(folder)
	if err != nil {
		return d, fmt.Errorf("bundle %s: %w", dir, err)
	}
	for _, name := range files {
		info, err := os.Stat(filepath.Join(folder, filepath.FromSlash(name)))
		if err != nil {
			return d, fmt.Errorf("bundle %s: %w", dir, err)
		}
		d.Bytes += info.Size()
	}
	return d, nil
}

// Ports converts an inference engine's input or output specs to Ports, for display. The result may differ from the
// ports in a [Description], because an engine may accept or return more than the model file declares.
func Ports(specs []serving.Spec) []Port {
	names := map[serving.Type]string{serving.FP16: "float16", serving.BF16: "bfloat16", serving.FP32: "float32", serving.FP64: "float64", serving.BYTES: "string"}
	out := make([]Port, len(specs))
	for i, s := range specs {
		out[i] = Port{s.Name, cmp.Or(names[s.Type], strings.ToLower(string(s.Type))), s.Shape}
	}
	return out
}

func ports(values []onnx.Value) []Port {
	out := make([]Port, len(values))
	for i, v := range values {
		out[i] = Port{v.Name, kind(v), make([]int, len(v.Shape))}
		for k, d := range v.Shape {
			out[i].Shape[k] = d.Size
			if d.Name != "" {
				out[i].Shape[k] = -1
			}
		}
	}
	return out
}
