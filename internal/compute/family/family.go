// Package family builds the networks of supported pretrained architectures from their config.json.
//
// Tensors have the names and layouts that transformers uses, so its files load without conversion, and saved models
// load in transformers. This package does no file I/O.
//
// In generative models, only the position IDs (Builder.Places) and op.Attention depend on a token's position. All
// other operators treat each position independently, so a KV cache can replace the earlier positions.
package family

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/ml/settings"
	"github.com/gorun-ml/gorun/worker/nn"
)

// A Family is a model architecture, with the sizes from its config.json.
type Family struct {
	Traits
	Unknown []string // keys of config.json that are neither supported nor known to be harmless

	config  []byte
	head    head
	network network
}

// Traits describes a model's inputs and outputs.
type Traits struct {
	Type       string   // config.json's model_type, or "timm"
	Writes     bool     // the model's own head predicts the next token
	Vocabulary int      // vocabulary size; 0 for an image model
	Places     int      // maximum sequence length
	Pad        int      // padding token: the tokenizer's, else config.json's, else the first of Ends, else -1
	Ends       []int    // end-of-text tokens
	Labels     []string // class names, if the model's own head is a classifier
	Image      nn.Shape // channels × height × width; nil for a text model
}

// A Task selects a model's input shape and head.
type Task struct {
	Length  int      // sequence length; 0 means Places
	Classes []string // class names for a classification head; empty means the model's own head
	Image   nn.Shape // channels × height × width, for a ResNet; nil means the model's own

	// Separator is the ID of [SEP]. BERT treats the tokens after the first separator as the second text of a pair.
	// If Separator is 0, all tokens belong to the first text.
	Separator int
	// Padding is the tokenizer's padding. Nil means the pad token from config.json.
	Padding *Padding
}

// A Description holds the network that [Family.Describe] builds for a task, and the mapping between the network's
// tensor names and those in the model's files.
type Description struct {
	Input nn.Shape
	Layer nn.Layer
	Loss  nn.Loss
	// Head lists the layers of the task's output head. They are newly initialized if the weights file lacks them or
	// stores them with another size. They stay trainable when fine-tuning with adapters. The last one produces the
	// class logits.
	Head   []string
	Config []byte // config.json to save

	// Name maps a tensor's name in the weights file to its name in the network. used is false for tensors that the
	// network does not load: buffers, the heads of other tasks, and copies of a tied head.
	Name func(stored string) (name string, used bool)
	// Module maps the network's name for a layer or tensor to the name that it has in a loaded transformers model,
	// which PEFT also uses. The function in the Name field maps it back.
	Module func(name string) string
}

// A network holds the config.json settings of one architecture, such as BERT or Llama, and builds its layers.
type network interface {
	// traits validates the architecture's settings, and sets the fields of t that follow from them.
	traits(t *Traits) error
	// describe sets d.Layer, d.Head and d.Name. It builds a classifier if t.Classes is set. It returns the name of
	// the classifier architecture in transformers.
	describe(d *Description, t Task, traits Traits) (architecture string, err error)
}

// networks maps each model_type to a constructor for its settings, with the defaults of transformers.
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

// Read parses a config.json. It returns an error for an unknown architecture, or for an unsupported setting that
// would change the result.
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
		return nil, fmt.Errorf("model_type %q is not supported: use one of %s",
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
	return f, cmp.Or(f.head.traits(&f.Traits), found.Refusal("use a model without that setting"))
}

// Describe builds the model's network with the input shape and output head that t selects.
func (f *Family) Describe(t Task) (Description, error) {
	d := Description{Input: f.Image, Loss: nn.CrossEntropy{}, Config: f.config, Module: func(name string) string { return name }}
	if f.Image == nil {
		if t.Length = cmp.Or(t.Length, f.Places); t.Length < 1 || t.Length > f.Places {
			return Description{}, fmt.Errorf("sequence length %d: this %s supports lengths from 1 to %d", t.Length, f.Type, f.Places)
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
		return Description{}, fmt.Errorf("a classifier needs at least two classes, but got only %q", t.Classes[0])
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
