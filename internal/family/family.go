// Package family describes the networks of published models: config.json in, layers out.
//
// Tensors have the names and layouts of transformers' files, so that those are read as they are
// and what is saved loads there. Nothing here reads a file.
//
// Models that write text depend on a token's place only through Builder.Places and op.Attention.
// All other operators treat each place alone, so that a cache of keys and values can stand in
// for the places before.
package family

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/settings"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Family is a model's architecture, with the sizes that its config.json gives.
type Family struct {
	Traits
	Unknown []string // keys of config.json that are neither honoured nor known to be harmless

	config  []byte
	head    head
	network network
}

// Traits are what the users of a model need to know of it.
type Traits struct {
	Type       string   // config.json's model_type, or "timm"
	Writes     bool     // its own head predicts the next token
	Vocabulary int      // tokens; 0 for a model of images
	Places     int      // the most tokens of a row
	Pad        int      // the token that fills the end of a row: the tokenizer's, else config.json's, else the first of Ends, else -1
	Ends       []int    // tokens that end a text
	Labels     []string // the classes of its own head, if that is a classifier's
	Image      nn.Shape // channels × height × width; nil for a model of text
}

// Task is what a model is used for.
type Task struct {
	Length  int      // tokens of a row; 0 means Places
	Classes []string // a classifier's head for these; none: the file's own head
	Image   nn.Shape // channels × height × width, for a ResNet; nil means the model's own

	// Separator is the token [SEP]. BERT takes what follows the first as the second text of a
	// pair; with 0, all is the first.
	Separator int
	// Padding is the tokenizer's. Nil means that of config.json.
	Padding *Padding
}

// Description is a network for a task, and how it stands to the model's files.
type Description struct {
	Input  nn.Shape
	Layer  nn.Layer
	Loss   nn.Loss
	Head   []string // layers that are new where the file lacks them or has another size, and are trained beside adapters; the last scores the classes
	Config []byte   // config.json to save

	// Name is the network's name for a tensor of a file. Buffers, the heads of other tasks and
	// copies of a tied head are not used.
	Name func(stored string) (name string, used bool)
	// Module is what transformers calls a layer or tensor of the network once it is loaded, which is
	// PEFT's name for it. Name takes it back.
	Module func(name string) string
}

// network is the settings of one family.
type network interface {
	// traits checks the settings, and adds what follows from them.
	traits(t *Traits) error
	// describe sets Layer, Head and Name: of a classifier if t has Classes. It returns
	// transformers' name for that architecture.
	describe(d *Description, t Task, traits Traits) (architecture string, err error)
}

// networks make each family's settings, with transformers' defaults.
var networks = map[string]func() network{
	"bert":       newBERT,
	"distilbert": newDistilBERT,
	"gpt2":       newGPT2,
	"llama":      newLlama,
	"mistral":    newMistral,
	"qwen2":      newQwen2,
	"qwen3":      newQwen3,
	"resnet":     newResNet,
	"timm":       newTimm,
	"vit":        newViT,
}

// Read reads a config.json. It refuses a family that it doesn't know, and a setting that would
// change the result and isn't supported.
func Read(config []byte) (*Family, error) {
	f, err := read(config)
	if err != nil {
		return nil, fmt.Errorf("config.json: %w", err)
	}
	return f, nil
}

func read(config []byte) (*Family, error) {
	var kind struct {
		Type         string `json:"model_type"`
		Architecture string `json:"architecture"`
	}
	if err := decode(config, &kind); err != nil {
		return nil, err
	}
	if kind.Type == "" && kind.Architecture != "" {
		kind.Type = "timm"
	}
	defaults, ok := networks[kind.Type]
	if !ok {
		return nil, fmt.Errorf("model_type %q is not a family that gorun knows: take a model of %s",
			kind.Type, strings.Join(slices.Sorted(maps.Keys(networks)), ", "))
	}
	f := &Family{Traits: Traits{Type: kind.Type, Pad: -1}, config: slices.Clone(config), network: defaults()}
	if err := cmp.Or(decode(config, f.network), decode(config, &f.head)); err != nil {
		return nil, err
	}
	if err := f.network.traits(&f.Traits); err != nil {
		return nil, err
	}
	found := settings.Check(config, commonKeys.With(familyKeys[f.Type]), f.network, f.head, Generation{})
	f.Unknown = found.Unknown
	return f, cmp.Or(f.head.traits(&f.Traits), found.Refusal("take a model without that setting"))
}

// Describe is the network for a task.
func (f *Family) Describe(t Task) (Description, error) {
	d := Description{Input: f.Image, Loss: nn.CrossEntropy{}, Config: f.config, Module: func(name string) string { return name }}
	if f.Image == nil {
		if t.Length = cmp.Or(t.Length, f.Places); t.Length < 1 || t.Length > f.Places {
			return Description{}, fmt.Errorf("rows of %d tokens: this %s has %d places, so take a length from 1 to that", t.Length, f.Type, f.Places)
		}
		d.Input = nn.Shape{t.Length}
	} else if t.Image != nil {
		d.Input = t.Image
		if len(t.Image) != 3 || t.Image[0] != f.Image[0] {
			return Description{}, fmt.Errorf("images of %s: this %s takes %d channels × height × width", t.Image.By(), f.Type, f.Image[0])
		}
	}
	t.Padding = cmp.Or(t.Padding, &Padding{Token: f.Pad})
	own := len(t.Classes) == 0
	switch {
	case own:
		if err := f.head.usable(f.Traits); err != nil {
			return Description{}, err
		}
		t.Classes = f.Labels
		if f.head.regression(f.Traits) {
			d.Loss = nn.SquaredError{}
		}
	case len(t.Classes) == 1:
		return Description{}, fmt.Errorf("a classifier for the one class %q has nothing to learn: name two or more", t.Classes[0])
	}
	architecture, err := f.network.describe(&d, t, f.Traits)
	if err == nil && len(t.Classes) > 0 {
		d.Config, err = f.classifier(architecture, t, own)
	}
	if err != nil {
		return Description{}, err
	}
	return d, nil
}
