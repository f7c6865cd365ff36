package family

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/worker/nn"
)

// Bounds on what a config.json may ask for, far above any published model's.
const (
	mostStages = 8
	mostPixels = 1 << 14
	mostLayers = 1 << 10
	mostUnits  = 1 << 20
	mostTokens = 1 << 24 // up to here a float32 holds every whole number
)

// decode reads the settings that to has fields for, and leaves the other fields as they are.
func decode(config []byte, to any) error {
	err := json.Unmarshal(config, to)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if wrong.Field == "" {
			return fmt.Errorf("a JSON %s stands where it can't: is this a model's configuration?", wrong.Value)
		}
		return fmt.Errorf("%s can't be a JSON %s: correct it", wrong.Field[strings.LastIndex(wrong.Field, ".")+1:], wrong.Value)
	}
	if err != nil {
		return fmt.Errorf("not JSON (%w): fetch the file again", err)
	}
	return nil
}

// sizes are settings by their names.
type sizes map[string]int

// within refuses the first of the sizes that is not from 1 to most.
func within(most int, s sizes) error {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if s[name] < 1 || s[name] > most {
			return fmt.Errorf("%s is %d: want 1 to %d", name, s[name], most)
		}
	}
	return nil
}

// divides refuses a whole that can't be cut into so many equal parts.
func divides(partsName string, parts int, wholeName string, whole int) error {
	if parts < 1 || whole%parts != 0 {
		return fmt.Errorf("%s is %d: want a divisor of %s, which is %d", partsName, parts, wholeName, whole)
	}
	return nil
}

// fractions are dropouts by their names.
type fractions map[string]float32

// check refuses the first that is no probability below 1.
func (f fractions) check() error {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if f[name] < 0 || f[name] >= 1 {
			return fmt.Errorf("%s is %g: want 0 or more, and less than 1", name, f[name])
		}
	}
	return nil
}

// positive refuses a value of 0 or less.
func positive(name string, value float32) error {
	if value <= 0 {
		return fmt.Errorf("%s is %g: want more than 0", name, value)
	}
	return nil
}

// only refuses a setting that has another value than the one that is supported.
func only[T comparable](name string, value, supported T) error {
	if value != supported {
		return fmt.Errorf("%s is %v, which is not supported: take a model where it is %v", name, value, supported)
	}
	return nil
}

// activation is transformers' name for one.
type activation string

var activations = map[activation]nn.Layer{
	"gelu": nn.GELU{}, "gelu_new": nn.GELU{Tanh: true}, "gelu_fast": nn.GELU{Tanh: true}, "gelu_pytorch_tanh": nn.GELU{Tanh: true},
	"relu": nn.ReLU{}, "silu": nn.SiLU{}, "swish": nn.SiLU{}, "tanh": nn.Tanh{},
}

func (a activation) check(name string) error {
	if activations[a] == nil {
		return fmt.Errorf("%s is %q, which is not supported: take a model with one of %s", name, a, slices.Sorted(maps.Keys(activations)))
	}
	return nil
}

// numbers is a setting that is a list, one number, or null.
type numbers []int

func (n *numbers) UnmarshalJSON(text []byte) error {
	if text[0] != '[' && string(text) != "null" {
		text = slices.Concat([]byte("["), text, []byte("]"))
	}
	return json.Unmarshal(text, (*[]int)(n))
}

// tokens are the settings of all models of text.
type tokens struct {
	Vocabulary int     `json:"vocab_size"`
	Pad        *int    `json:"pad_token_id"`
	Ends       numbers `json:"eos_token_id"`
	Tied       bool    `json:"tie_word_embeddings"`
}

// text sets the traits of a model of text. Tokens that the vocabulary hasn't can't come, and are
// left out.
func (s tokens) text(t *Traits, placesName string, places int) error {
	absent := func(token int) bool { return token < 0 || token >= s.Vocabulary }
	t.Vocabulary, t.Places, t.Ends = s.Vocabulary, places, slices.DeleteFunc(slices.Clone(s.Ends), absent)
	switch {
	case s.Pad != nil && !absent(*s.Pad):
		t.Pad = *s.Pad
	case len(t.Ends) > 0:
		t.Pad = t.Ends[0]
	}
	return within(mostTokens, sizes{"vocab_size": s.Vocabulary, placesName: places})
}

// pixels are the settings of all models of images.
type pixels struct {
	Channels int     `json:"num_channels"`
	Size     numbers `json:"image_size"`
}

// image sets the traits of a model of images.
func (p pixels) image(t *Traits) error {
	if len(p.Size) < 1 || len(p.Size) > 2 {
		return fmt.Errorf("image_size is %v: want one number, or height and width", p.Size)
	}
	t.Image = nn.Shape{p.Channels, p.Size[0], p.Size[len(p.Size)-1]}
	return within(mostPixels, sizes{"num_channels": t.Image[0], "the images' height": t.Image[1], "the images' width": t.Image[2]})
}
