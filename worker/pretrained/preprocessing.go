package pretrained

import (
	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/serving/bundle"
)

// Family describes the model's inputs and outputs, according to its config.json. The field Pad of the result is the
// tokenizer's padding token, if the tokenizer has one.
func (f *File) Family() Traits {
	traits := f.family.Traits
	traits.Pad = f.padding().Token
	return traits
}

// padding returns the padding token. As in transformers, the tokenizer's setting takes precedence, because
// published config.json files often contain a default that is a different token.
func (f *File) padding() *family.Padding {
	p := &family.Padding{Token: f.family.Pad}
	t, err := f.Tokenizer()
	if err != nil { // a program may bring its own tokens
		return p
	}
	if pad, ok := t.Special("pad_token"); ok {
		p.Token = pad
	}
	if around := t.Encode(""); len(around) > 0 {
		p.Opens, p.Closes = around[0] == p.Token, around[len(around)-1] == p.Token
	}
	return p
}

// Preprocessing returns the tokenizer and class labels that an exported bundle of the model needs. Pass the result
// to export.Trained.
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
	p.Tokenizer = &bundle.Tokenizer{Pad: f.padding().Token, File: t.JSON()}
	return p, nil
}

const preprocessorFile = "preprocessor_config.json"

// resizePreprocessor sets the image size in a saved model's preprocessor_config.json, if it has one, to the size
// that the model was trained on.
func (f *File) resizePreprocessor(dir string) error {
	image := f.built.net.Input
	if f.family.Image == nil || image.Equal(f.family.Image) || !exists(dir, preprocessorFile) {
		return nil
	}
	var config map[string]any
	if err := readJSON(dir, preprocessorFile, &config); err != nil || config == nil {
		return err
	}
	size := map[string]int{"height": image[1], "width": image[2]}
	if config["crop_size"] != nil {
		config["crop_size"] = size
	}
	if image[1] == image[2] { // the only form that ResNets' processor takes
		size = map[string]int{"shortest_edge": image[1]}
	}
	config["size"] = size
	return writeJSON(dir, preprocessorFile, config)
}
