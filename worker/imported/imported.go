// Package imported loads an ONNX model as an nn.Layer, so that a model from another framework can be trained or
// fine-tuned like any other:
//
//	file, err := imported.Open("model.onnx")
//	m, err := model.Of(nn.Net{
//		Input: file.Input(),
//		Layer: nn.Sequential{file.Until("pooled"), nn.Name("head", nn.Linear{Out: 3})},
//		Loss:  nn.CrossEntropy{},
//	})
//
// The nodes are translated in the same way as for serving. The file's weights become trainable parameters. Batch
// norms keep their running statistics, and dropout is disabled.
package imported

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/translate"
)

// Options supplies information that an ONNX file does not contain.
type Options struct {
	// Sizes sets the dynamic dimensions other than the batch dimension, by their names in the file, as in
	// {"sequence_length": 64}. An unnamed dimension is identified by its input and axis, as in "image.2".
	Sizes map[string]int
	// Keep lists weights to treat as constants, as patterns like those of model.Model.Freeze. They are not saved in
	// checkpoints, and may feed nodes that have no gradient.
	Keep []string
	// Train lists tensors to train even though they look like constants, such as scalars.
	Train []string
}

// A File is an ONNX model. Several networks may use it concurrently.
type File struct {
	model   *onnx.Model
	inputs  []translate.Input // shapes without the batch dimension
	rows    int               // the file's fixed batch size; 0 if it is dynamic
	trained map[string]bool
	renamed map[string]string // maps the new name of each renamed weight to its name in the file
}

// An Input describes an input of the ONNX model.
type Input struct {
	Name  string
	Shape nn.Shape // without the batch dimension
}

// Open reads an ONNX file and any external data files that it references.
func Open(path string) (*File, error) { return Options{}.Open(path) }

// Open reads an ONNX file with these options.
func (o Options) Open(path string) (*File, error) {
	data, err := onnx.ReadWhole(path)
	if err != nil {
		return nil, err
	}
	m, err := onnx.Parse(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	f, err := o.of(m)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

func (o Options) of(m *onnx.Model) (f *File, err error) {
	f = &File{model: m}
	if err := f.size(o.Sizes); err != nil {
		return nil, err
	}
	lift(m)
	untie(m)
	f.renamed = nameWeights(m)
	f.trained, err = o.choose(m)
	return f, err
}

// size determines the shapes of the model's inputs, taking their dynamic dimensions from sizes (see Options.Sizes).
func (f *File) size(sizes map[string]int) error {
	if len(f.model.Inputs) == 0 {
		return errors.New("the model takes no input")
	}
	var open []string
	for k, v := range f.model.Inputs {
		if len(v.Shape) == 0 || v.Type.Bytes() == 0 {
			return fmt.Errorf("input %s is %v with %d dimensions: want a numeric tensor whose first dimension is the batch", v.Name, v.Type, len(v.Shape))
		}
		rows := max(v.Shape[0].Size, 0)
		if k > 0 && rows != f.rows {
			return fmt.Errorf("inputs %s and %s differ in their first dimension, which must be the batch size", f.inputs[0].Name, v.Name)
		}
		in := translate.Input{Name: v.Name, Type: v.Type, Shape: nn.Shape{}}
		for i, d := range v.Shape[1:] {
			if d.Name == "?" {
				d.Name = fmt.Sprintf("%s.%d", v.Name, i+1)
			}
			if d.Name != "" {
				if d.Size, open = sizes[d.Name], append(open, d.Name); d.Size < 1 {
					return fmt.Errorf("input %s has the dynamic dimension %q: give it a size of 1 or more in Options.Sizes", v.Name, d.Name)
				}
			}
			in.Shape = append(in.Shape, d.Size)
		}
		if n, err := onnx.Elements(in.Shape); err != nil || n > translate.Numbers {
			return fmt.Errorf("input %s has the shape %v: a row is limited to %d elements", v.Name, in.Shape, translate.Numbers)
		}
		f.inputs, f.rows = append(f.inputs, in), rows
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if !slices.Contains(open, name) {
			slices.Sort(open)
			return fmt.Errorf("no input has the dynamic dimension %q: apart from the batch, the dynamic dimensions are %q", name, slices.Compact(open))
		}
	}
	return nil
}

// Inputs returns the model's inputs, in the file's order.
func (f *File) Inputs() []Input {
	list := make([]Input, len(f.inputs))
	for i, in := range f.inputs {
		list[i] = Input{in.Name, slices.Clone(in.Shape)}
	}
	return list
}

// Input returns the shape of one sample. If the model has several inputs, a sample is their flattened
// concatenation, in the order of Inputs. Integers and booleans are passed as float32.
func (f *File) Input() nn.Shape {
	if len(f.inputs) == 1 {
		return slices.Clone(f.inputs[0].Shape)
	}
	size := 0
	for _, in := range f.inputs {
		size += in.Shape.Size()
	}
	return nn.Shape{size}
}

// Layer returns the whole model, up to its first floating-point output.
func (f *File) Layer() nn.Layer {
	// A map from classes to probabilities, as scikit-learn exports it, is declared without a type.
	fractions := []onnx.Type{onnx.Float32, onnx.Float64, onnx.Float16, onnx.BFloat16, 0}
	first := slices.IndexFunc(f.model.Outputs, func(v onnx.Value) bool { return slices.Contains(fractions, v.Type) })
	return f.Until(f.model.Outputs[max(first, 0)].Name)
}

// Until returns the model truncated at the named value, which may be an output or the result of any node. Nodes and
// weights that the value does not depend on are omitted.
func (f *File) Until(value string) nn.Layer { return newGraph(f, value) }
