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
