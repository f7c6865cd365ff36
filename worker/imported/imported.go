// Package imported makes layers of ONNX files, so that models from elsewhere are trained like any other.
//
//	file, err := imported.Open("model.onnx")
//	m, err := model.Of(nn.Net{
//		Input: file.Input(),
//		Layer: nn.Sequential{file.Until("pooled"), nn.Name("head", nn.Linear{Out: 3})},
//		Loss:  nn.CrossEntropy{},
//	})
//
// The nodes are translated as they are for serving. The file's weights become parameters, its batch
// norms keep their running statistics, and nothing is dropped out.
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

// Options say what a file leaves open.
type Options struct {
	// Sizes are those of the open dimensions beyond the rows, by their names in the file:
	// {"sequence_length": 64}. One without a name is called by its input and its axis: "image.2".
	Sizes map[string]int
	// Keep names weights that are constants, by patterns as Freeze takes them. They are in no checkpoint,
	// and nodes without a gradient may follow them.
	Keep []string
	// Train names tensors that are trained though they look like constants, such as a single number.
	Train []string
}

// File is an ONNX model. Several networks may use it at once.
type File struct {
	model   *onnx.Model
	inputs  []translate.Input // of one row
	rows    int               // that the file is written for; 0 where they are open
	trained map[string]bool
	renamed map[string]string // the file's name of a weight that has another here
}

// Input is one that the file takes.
type Input struct {
	Name  string
	Shape nn.Shape // of one row
}

// Open reads an ONNX file, and the files of weights beside it that it names.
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

// size finds the shapes of the inputs.
func (f *File) size(sizes map[string]int) error {
	if len(f.model.Inputs) == 0 {
		return errors.New("the model takes no input")
	}
	var open []string
	for k, v := range f.model.Inputs {
		if len(v.Shape) == 0 || v.Type.Bytes() == 0 {
			return fmt.Errorf("input %s is %v with %d dimensions: want numbers, with the rows of a batch first", v.Name, v.Type, len(v.Shape))
		}
		rows := max(v.Shape[0].Size, 0)
		if k > 0 && rows != f.rows {
			return fmt.Errorf("inputs %s and %s differ in their first dimension, which must be the rows of a batch", f.inputs[0].Name, v.Name)
		}
		in := translate.Input{Name: v.Name, Type: v.Type, Shape: nn.Shape{}}
		for i, d := range v.Shape[1:] {
			if d.Name == "?" {
				d.Name = fmt.Sprintf("%s.%d", v.Name, i+1)
			}
			if d.Name != "" {
				if d.Size, open = sizes[d.Name], append(open, d.Name); d.Size < 1 {
					return fmt.Errorf("input %s has the open dimension %q: give it a size of 1 or more in Options.Sizes", v.Name, d.Name)
				}
			}
			in.Shape = append(in.Shape, d.Size)
		}
		if n, err := onnx.Elements(in.Shape); err != nil || n > translate.Numbers {
			return fmt.Errorf("input %s has the shape %v: a row may have %d numbers", v.Name, in.Shape, translate.Numbers)
		}
		f.inputs, f.rows = append(f.inputs, in), rows
	}
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		if !slices.Contains(open, name) {
			slices.Sort(open)
			return fmt.Errorf("no input has the open dimension %q: those beyond the rows are %q", name, slices.Compact(open))
		}
	}
	return nil
}

// Inputs are those that the file takes, in its order.
func (f *File) Inputs() []Input {
	list := make([]Input, len(f.inputs))
	for i, in := range f.inputs {
		list[i] = Input{in.Name, slices.Clone(in.Shape)}
	}
	return list
}

// Input is the shape of one sample. Where the file takes several inputs, a sample has their numbers one
// after the other, in the order of Inputs. Whole numbers and truth values are given as float32.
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

// Layer is the whole model, up to its first output that has fractions.
func (f *File) Layer() nn.Layer {
	// A table of probabilities by class, as scikit-learn's have, is declared without a type.
	fractions := []onnx.Type{onnx.Float32, onnx.Float64, onnx.Float16, onnx.BFloat16, 0}
	first := slices.IndexFunc(f.model.Outputs, func(v onnx.Value) bool { return slices.Contains(fractions, v.Type) })
	return f.Until(f.model.Outputs[max(first, 0)].Name)
}

// Until is the model up to one of its values: an output, or the result of any node. What only comes
// after it is left out, with its weights.
func (f *File) Until(value string) nn.Layer { return newGraph(f, value) }
