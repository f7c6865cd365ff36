package bundle

import (
	"encoding/json"
	"strconv"
)

// Preprocessing describes how raw data is converted to a model's input, and what the model's outputs mean.
type Preprocessing struct {
	// Divide is the divisor for raw values such as pixels. Zero leaves the values unchanged.
	Divide float32 `json:"divide,omitempty"`
	// InModel indicates that the model divides by Divide itself and takes raw values. The field is absent from
	// older bundles, whose models do not.
	InModel bool `json:"in_model,omitempty"`
	// Columns holds the table column name of each element of a row, in order.
	Columns []string `json:"columns,omitempty"`
	// Table describes how cells are converted to numbers, for a model trained on tabular data.
	Table *Table `json:"table,omitempty"`
	// Tokens is the vocabulary, indexed by token ID.
	Tokens []string `json:"tokens,omitempty"`
	// Hashing describes how words are hashed to IDs, for a model that uses feature hashing.
	Hashing *Hashing `json:"hashing,omitempty"`
	// Tokenizer describes how text is tokenized for a pretrained model.
	Tokenizer *Tokenizer `json:"tokenizer,omitempty"`
	// Labels holds a classifier's class names, in output order.
	Labels []string `json:"labels,omitempty"`
}

// A Tokenizer converts each text to one row of token IDs. Long texts are truncated but keep their special tokens.
type Tokenizer struct {
	Pad  int             `json:"pad"`  // token ID that pads short texts
	File json.RawMessage `json:"file"` // Hugging Face's tokenizer.json
}

// Hashing describes the feature hashing of a text model, which maps word n-grams to IDs, computed as 1 + hash %
// (Buckets-1). Each ID appears once per row, and the row is padded with zeros.
type Hashing struct {
	Function string `json:"function"` // "fnv1a-64"
	NGrams   []int  `json:"ngrams"`   // n-gram lengths; words are joined by a space
	Buckets  int    `json:"buckets"`
	Most     int    `json:"most"` // maximum number of IDs per text
	Words    string `json:"words"`
}

// config returns the config.json that Hugging Face tools expect next to the weights, which holds the label names.
// It omits model_type, which only identifies architectures that the transformers library implements.
// PreTrainedConfig can therefore read the labels, but AutoConfig cannot build a model.
func config(name string, p *Preprocessing) map[string]any {
	c := map[string]any{"_name_or_path": name}
	if p == nil || len(p.Labels) == 0 {
		return c
	}
	names, numbers := make(map[string]string), make(map[string]int)
	for i, label := range p.Labels {
		names[strconv.Itoa(i)], numbers[label] = label, i
	}
	c["id2label"], c["label2id"] = names, numbers
	return c
}
