package predict

import "github.com/gorun-ml/gorun/serving"

// A Chooser extracts a classifier's predicted class from its outputs. It gives the same result as a batch
// prediction job that requests [Label].
type Chooser struct{ answers *answers }

// NewChooser returns a Chooser for a model with these outputs, or nil if the model is not a classifier. labels may
// be empty.
func NewChooser(labels []string, outputs []serving.Spec) *Chooser {
	a, err := newAnswers([]string{Label}, labels, outputs)
	if err != nil {
		return nil
	}
	return &Chooser{a}
}

// Classes returns the names of all classes, or nil if they are known only to the model.
func (c *Chooser) Classes() []string { return c.answers.labels }

// Choose returns the predicted class of each row of a model's outputs.
func (c *Chooser) Choose(outputs []serving.Tensor) ([]string, error) {
	chosen, err := c.answers.make(outputs)
	if err != nil {
		return nil, err
	}
	return serving.Strings(chosen[0].Data)
}

// Probabilities returns, for each row, the probability of each class in [Chooser.Classes]. It gives the same result
// as a batch prediction job that requests [Probabilities]. It returns nil if the model does not output
// probabilities.
func (c *Chooser) Probabilities(outputs []serving.Tensor) []float32 {
	if c.answers.of < 0 {
		return nil
	}
	all, raw := distributions(outputs[c.answers.of].Data, len(c.answers.labels))
	if raw && c.answers.own >= 0 {
		return nil
	}
	return all
}
