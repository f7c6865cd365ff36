package predict

import "github.com/gorun-ml/gorun/serving"

// Chooser tells which class a classifier has answered, as the answer "label" does.
type Chooser struct{ answers *answers }

// NewChooser is that of a model with these outputs, or nil if it is no classifier. labels may be empty.
func NewChooser(labels []string, outputs []serving.Spec) *Chooser {
	a, err := newAnswers([]string{Label}, labels, outputs)
	if err != nil {
		return nil
	}
	return &Chooser{a}
}

// Classes are the names of all classes; none where only the model knows them.
func (c *Chooser) Classes() []string { return c.answers.labels }

// Choose names the class of each row of a model's outputs.
func (c *Chooser) Choose(outputs []serving.Tensor) ([]string, error) {
	chosen, err := c.answers.make(outputs)
	if err != nil {
		return nil, err
	}
	return serving.Strings(chosen[0].Data)
}

// Probabilities returns the probability of each of Classes for each row, as the answer "probabilities" does.
// It returns nil for a model that has none.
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
