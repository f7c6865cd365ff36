package pretrained

import "github.com/gorun-ml/gorun/serving/bundle"

// Preprocessing is what a bundle of the model needs to take texts and to name its classes: for
// export.Trained.
func (f *File) Preprocessing() (*bundle.Preprocessing, error) {
	p := &bundle.Preprocessing{Labels: f.Classes}
	if len(p.Labels) == 0 {
		p.Labels = f.family.Labels
	}
	if f.family.Vocabulary == 0 {
		return p, nil
	}
	t, err := f.Tokenizer()
	if err != nil {
		return nil, err
	}
	p.Tokenizer = &bundle.Tokenizer{Pad: f.family.Pad, File: t.JSON()}
	return p, nil
}
