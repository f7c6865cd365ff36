package predict

import (
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/answer"
)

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
