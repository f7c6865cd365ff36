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

// Limits on the sizes in a config.json. They are far above those of any published model.
const (
	maxStages = 8
	maxPixels = 1 << 14
	maxLayers = 1 << 10
	maxUnits  = 1 << 20
	maxTokens = 1 << 24 // float32 represents every integer up to this
)

// decode unmarshals a JSON configuration file into the struct that its second argument points to, with errors
// worded for users. Fields that the file omits keep their values.
func decode(config []byte, to any) error {
	err := json.Unmarshal(config, to)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if wrong.Field == "" {
			return fmt.Errorf("unexpected JSON %s: is this a model's configuration?", wrong.Value)
		}
		return fmt.Errorf("%s can't be a JSON %s: correct it", wrong.Field[strings.LastIndex(wrong.Field, ".")+1:], wrong.Value)
	}
	if err != nil {
		return fmt.Errorf("not JSON (%w): fetch the file again", err)
	}
	return nil
}

// sizes maps config.json keys to their integer values, for validation by within.
type sizes map[string]int

// within returns an error if any setting in s is below 1 or above the given maximum. It reports the first such
// setting in name order.
func within(most int, s sizes) error {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if s[name] < 1 || s[name] > most {
			return fmt.Errorf("%s is %d: want 1 to %d", name, s[name], most)
		}
	}
	return nil
}

// divides returns an error unless one setting (parts), such as the number of heads, is a divisor of another
// (whole). partsName and wholeName are their keys in config.json.
func divides(partsName string, parts int, wholeName string, whole int) error {
	if parts < 1 || whole%parts != 0 {
		return fmt.Errorf("%s is %d: want a divisor of %s, which is %d", partsName, parts, wholeName, whole)
	}
	return nil
}

// fractions maps setting names to dropout probabilities.
type fractions map[string]float32

// check returns an error for the first probability that is not in [0, 1).
func (f fractions) check() error {
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if f[name] < 0 || f[name] >= 1 {
			return fmt.Errorf("%s is %g: want 0 or more, and less than 1", name, f[name])
		}
	}
	return nil
}

// positive returns an error if value is 0 or less.
func positive(name string, value float32) error {
	if value <= 0 {
		return fmt.Errorf("%s is %g: want more than 0", name, value)
	}
	return nil
}

// only returns an error unless a setting has its one supported value.
func only[T comparable](name string, value, supported T) error {
	if value != supported {
		return fmt.Errorf("%s is %v, which is not supported: use a model where it is %v", name, value, supported)
	}
	return nil
}

// activation is the name of an activation function in transformers.
type activation string

var activations = map[activation]nn.Layer{
	"gelu": nn.GELU{}, "gelu_new": nn.GELU{Tanh: true}, "gelu_fast": nn.GELU{Tanh: true}, "gelu_pytorch_tanh": nn.GELU{Tanh: true},
	"relu": nn.ReLU{}, "silu": nn.SiLU{}, "swish": nn.SiLU{}, "tanh": nn.Tanh{},
}

func (a activation) check(name string) error {
	if activations[a] == nil {
		return fmt.Errorf("%s is %q, which is not supported: use a model with one of %s", name, a, slices.Sorted(maps.Keys(activations)))
	}
	return nil
}

// numbers is a list of integers in a JSON configuration file, where it may also be written as a single integer or
// as null.
type numbers []int

func (n *numbers) UnmarshalJSON(text []byte) error {
	if text[0] != '[' && string(text) != "null" {
		text = slices.Concat([]byte("["), text, []byte("]"))
	}
	return json.Unmarshal(text, (*[]int)(n))
}

// tokens holds the settings that all text models share.
type tokens struct {
	Vocabulary int     `json:"vocab_size"`
	Pad        *int    `json:"pad_token_id"`
	Ends       numbers `json:"eos_token_id"`
	Tied       bool    `json:"tie_word_embeddings"`
}

// text sets the vocabulary size, maximum sequence length and special tokens in the traits of a text model.
// placesName is the config.json key of that length. Token IDs outside the vocabulary can never occur, so they are
// dropped.
func (s tokens) text(t *Traits, placesName string, places int) error {
	absent := func(token int) bool { return token < 0 || token >= s.Vocabulary }
	t.Vocabulary, t.Places, t.Ends = s.Vocabulary, places, slices.DeleteFunc(slices.Clone(s.Ends), absent)
	switch {
	case s.Pad != nil && !absent(*s.Pad):
		t.Pad = *s.Pad
	case len(t.Ends) > 0:
		t.Pad = t.Ends[0]
	}
	return within(maxTokens, sizes{"vocab_size": s.Vocabulary, placesName: places})
}

// pixels holds the settings that all image models share.
type pixels struct {
	Channels int     `json:"num_channels"`
	Size     numbers `json:"image_size"`
}

// image validates the input size of an image model, and sets t.Image to it.
func (p pixels) image(t *Traits) error {
	if len(p.Size) < 1 || len(p.Size) > 2 {
		return fmt.Errorf("image_size is %v: want one number, or height and width", p.Size)
	}
	t.Image = nn.Shape{p.Channels, p.Size[0], p.Size[len(p.Size)-1]}
	return within(maxPixels, sizes{"num_channels": t.Image[0], "the images' height": t.Image[1], "the images' width": t.Image[2]})
}
