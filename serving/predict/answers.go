package predict

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/answer"
)

// The kinds of prediction that can be written for each row.
const (
	Output        = "output"        // all values of all outputs
	Label         = "label"         // the name of the most likely class
	Probability   = "probability"   // the probability of that class
	Probabilities = "probabilities" // the probability of each class
)

// answers converts a model's outputs to the requested prediction columns.
type answers struct {
	list    []string
	decoder *answer.Decoder // nil if the model is not a classifier
}

// newAnswers returns a converter from a model's outputs to the kinds of prediction in list, such as Label or
// Probability. labels holds the class names, if known. It returns an error if a model with these outputs cannot
// provide one of the kinds.
func newAnswers(list, labels []string, outputs []serving.Spec) (*answers, error) {
	d := answer.For(labels, outputs)
	if len(list) == 0 {
		list = []string{Output}
	}
	for _, name := range list {
		if !slices.Contains([]string{Output, Label, Probability, Probabilities}, name) {
			return nil, fmt.Errorf("unknown answer %q: want output, label, probability or probabilities", name)
		}
		if name == Output || d != nil && (name == Label || d.Scores >= 0) {
			continue
		}
		remedy := ""
		if len(labels) == 0 && answer.For([]string{"0", "1"}, outputs) != nil && d == nil {
			remedy = ": if it is a binary classifier, name its two classes with gorun bundle add --classes"
		}
		return nil, fmt.Errorf("the model has no output with per-class scores, so it cannot provide %s%s", name, remedy)
	}
	return &answers{list, d}, nil
}

// specs returns the name, type and shape of each requested prediction column, for a model with the given outputs.
func (a *answers) specs(outputs []serving.Spec) (list []serving.Spec) {
	for _, name := range a.list {
		switch name {
		case Output:
			list = append(list, outputs...)
		case Label:
			list = append(list, serving.Spec{Name: Label, Type: serving.BYTES, Shape: []int{serving.Open}})
		case Probability:
			list = append(list, serving.Spec{Name: Probability, Type: serving.FP32, Shape: []int{serving.Open}})
		case Probabilities:
			for _, label := range a.decoder.Classes {
				list = append(list, serving.Spec{Name: Probability + "." + label, Type: serving.FP32, Shape: []int{serving.Open}})
			}
		}
	}
	return list
}

// make computes the prediction columns from a batch's outputs.
func (a *answers) make(outputs []serving.Tensor) ([]serving.Tensor, error) {
	if !slices.ContainsFunc(a.list, func(name string) bool { return name != Output }) {
		return slices.Repeat(outputs, len(a.list)), nil
	}
	classes, probabilities, err := a.decoder.Decode(outputs)
	if err != nil {
		return nil, err
	}
	if probabilities == nil && (slices.Contains(a.list, Probability) || slices.Contains(a.list, Probabilities)) {
		return nil, fmt.Errorf("the values of %s are not probabilities: request output or label", outputs[a.decoder.Scores].Name)
	}
	var list []serving.Tensor
	column := func(name string, t serving.Type, data []byte) {
		list = append(list, serving.Tensor{Name: name, Type: t, Shape: []int{len(classes)}, Data: data})
	}
	appendProbability := func(data []byte, row, class int) []byte {
		return binary.LittleEndian.AppendUint32(data, math.Float32bits(probabilities[row*len(a.decoder.Classes)+class]))
	}
	for _, name := range a.list {
		var data []byte
		switch name {
		case Output:
			list = append(list, outputs...)
		case Label:
			for _, class := range classes {
				data = serving.AppendString(data, class.Name)
			}
			column(Label, serving.BYTES, data)
		case Probability:
			for row, class := range classes {
				if class.Index < 0 && class != answer.None {
					return nil, fmt.Errorf("the model predicted %q, which is not one of its classes %q", class.Name, a.decoder.Classes)
				}
				data = appendProbability(data, row, max(class.Index, 0)) // without a class, all are NaN
			}
			column(Probability, serving.FP32, data)
		case Probabilities:
			for k, label := range a.decoder.Classes {
				data := make([]byte, 0, 4*len(classes))
				for row := range classes {
					data = appendProbability(data, row, k)
				}
				column(Probability+"."+label, serving.FP32, data)
			}
		}
	}
	return list, nil
}

// AnswerNames returns the kinds of prediction as a comma-separated list, for messages.
func AnswerNames() string {
	return strings.Join([]string{Output, Label, Probability, Probabilities}, ", ")
}

// A Chooser extracts a classifier's predicted class from its outputs. It gives the same result as a batch
// prediction job that requests [Label].
type Chooser struct{ decoder *answer.Decoder }

// NewChooser returns a Chooser for a model with these outputs, or nil if the model is not a classifier. labels may
// be empty.
func NewChooser(labels []string, outputs []serving.Spec) *Chooser {
	if d := answer.For(labels, outputs); d != nil {
		return &Chooser{d}
	}
	return nil
}

// Classes returns the names of all classes, or nil if they are known only to the model.
func (c *Chooser) Classes() []string { return c.decoder.Classes }

// Choose returns the predicted class of each row of a model's outputs.
func (c *Chooser) Choose(outputs []serving.Tensor) ([]string, error) {
	classes, _, err := c.decoder.Decode(outputs)
	names := make([]string, len(classes))
	for i, class := range classes {
		names[i] = class.Name
	}
	return names, err
}

// Probabilities returns, for each row, the probability of each class in [Chooser.Classes]. It gives the same result
// as a batch prediction job that requests [Probabilities]. It returns nil if the model does not output
// probabilities.
func (c *Chooser) Probabilities(outputs []serving.Tensor) []float32 {
	_, probabilities, _ := c.decoder.Decode(outputs) // nil on error
	return probabilities
}
