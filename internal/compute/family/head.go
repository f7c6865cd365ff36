package family

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// head holds the config.json settings for the output layers, which all architectures share.
type head struct {
	Architectures []string       `json:"architectures"`
	Names         map[int]string `json:"id2label"`
	Count         int            `json:"num_labels"`
	Problem       string         `json:"problem_type"`
	Quantization  map[string]any `json:"quantization_config"`
	Pruned        map[string]any `json:"pruned_heads"`
}

// is reports whether the model's class name in transformers, such as BertForMaskedLM, ends in one of the suffixes.
func (h head) is(suffixes ...string) bool {
	return len(h.Architectures) > 0 && slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(h.Architectures[0], s) })
}

// traits records in t what the model's saved head outputs. For a classifier, it sets t.Labels to the class names.
// It clears t.Writes, which marks a model that generates text, unless the head predicts tokens. It returns an error
// for a quantized or pruned model.
func (h head) traits(t *Traits) error {
	switch {
	case len(h.Quantization) > 0:
		return errors.New("quantization_config is set, and quantized weights are not supported: use the unquantized model")
	case len(h.Pruned) > 0:
		return errors.New("pruned_heads is not supported: use the unpruned model")
	case !h.is("ForSequenceClassification", "ForImageClassification"):
		t.Writes = t.Writes && h.predictsTokens()
		return nil
	}
	t.Writes = false
	if len(h.Names) == 0 {
		if h.Count == 0 {
			h.Count = 2 // transformers omits this default
		}
		if err := within(maxUnits, sizes{"num_labels": h.Count}); err != nil {
			return err
		}
		t.Labels = Numbered(h.Count)
	}
	for i := range len(h.Names) {
		name, ok := h.Names[i]
		if !ok {
			return fmt.Errorf("id2label has %d classes, but none with ID %d: number them from 0", len(h.Names), i)
		}
		t.Labels = append(t.Labels, name)
	}
	return nil
}

// predictsTokens reports whether the model's own head predicts tokens. A decoder without a head uses its embedding
// table as one.
func (h head) predictsTokens() bool {
	return len(h.Architectures) == 0 || h.is("ForCausalLM", "LMHeadModel", "ForMaskedLM", "ForPreTraining", "GPT2Model")
}

// usable returns an error if the head that the model was saved with is for a task that gorun does not support.
func (h head) usable(t Traits) error {
	switch {
	case t.Labels != nil && h.Problem == "multi_label_classification":
		return errors.New("the model's head is multi-label, which is not supported: set Classes for a single-label classifier")
	case t.Labels == nil && (t.Image != nil || !h.predictsTokens()):
		return fmt.Errorf("this %s has no supported head (its architectures are %q): set Classes for a new classifier", t.Type, h.Architectures)
	}
	return nil
}

// regression reports whether the model's own head is a regression head.
func (h head) regression(t Traits) bool {
	return len(t.Labels) == 1 || t.Labels != nil && h.Problem == "regression"
}

// Numbered returns the default class names of transformers: LABEL_0, LABEL_1, and so on.
func Numbered(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = "LABEL_" + strconv.Itoa(i)
	}
	return names
}

// classifier returns the config.json to save with a classifier for task t. If own is true, the model keeps its
// original head and labels. Otherwise the labels are replaced with t.Classes.
func (f *Family) classifier(architecture string, t Task, own bool) ([]byte, error) {
	var stored map[string]json.RawMessage
	if err := decode(f.config, &stored); err != nil {
		return nil, err
	}
	config := make(map[string]any)
	for key, value := range stored {
		config[key] = value
	}
	switch {
	case own:
	case f.Type == "timm":
		delete(config, "label_descriptions")
		config["num_classes"], config["label_names"] = len(t.Classes), t.Classes
	default:
		names, numbers := make(map[int]string), make(map[string]int)
		for i, name := range t.Classes {
			names[i], numbers[name] = name, i
		}
		delete(config, "num_labels")
		config["architectures"], config["problem_type"] = []string{architecture}, "single_label_classification"
		config["id2label"], config["label2id"] = names, numbers
	}
	if t.Padding.Token >= 0 {
		config["pad_token_id"] = t.Padding.Token
	}
	switch {
	case f.Image == nil || t.Image == nil || t.Image.Equal(f.Image):
	case f.Type == "timm":
		var pretrained map[string]any
		_ = json.Unmarshal(stored["pretrained_cfg"], &pretrained) // Read has checked it, and it may be missing
		resized := map[string]any{}
		maps.Copy(resized, pretrained)
		delete(resized, "test_input_size") // timm prefers it for inference
		resized["input_size"] = t.Image
		config["pretrained_cfg"] = resized
	default:
		config["image_size"] = t.Image[1:]
	}
	text, err := json.MarshalIndent(config, "", "  ")
	return append(text, '\n'), err
}
