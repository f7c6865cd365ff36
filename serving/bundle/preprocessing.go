package bundle

import (
	"encoding/json"
	"strconv"
)

// Preprocessing is how raw data becomes a model's input, and what its answers stand for.
type Preprocessing struct {
	// Divide is what raw numbers, such as pixels, are divided by. 0 leaves them as they are.
	Divide float32 `json:"divide,omitempty"`
	// InModel says that the model does so itself, and takes raw numbers. Those that were written
	// before it did have no such field.
	InModel bool `json:"in_model,omitempty"`
	// Columns are the names that the numbers of a row have in tables, in their order.
	Columns []string `json:"columns,omitempty"`
	// Table is how their cells become numbers, for a model that was learnt from a table.
	Table *Table `json:"table,omitempty"`
	// Tokens are what the numbers of a text stand for, from 0.
	Tokens []string `json:"tokens,omitempty"`
	// Hashing is how words become numbers, where that is done.
	Hashing *Hashing `json:"hashing,omitempty"`
	// Tokenizer is how texts become the tokens of a pretrained model.
	Tokenizer *Tokenizer `json:"tokenizer,omitempty"`
	// Labels are what a classifier's answers stand for, in their order.
	Labels []string `json:"labels,omitempty"`
}

// Tokenizer makes a row of each text. A long one loses its end, but keeps its special tokens.
type Tokenizer struct {
	Pad  int             `json:"pad"`  // follows a short text
	File json.RawMessage `json:"file"` // Hugging Face's tokenizer.json
}

// Hashing numbers n-grams of words: 1 + hash % (Buckets-1), each once, and zeros after the last.
type Hashing struct {
	Function string `json:"function"` // "fnv1a-64"
	NGrams   []int  `json:"ngrams"`   // words in each, joined by a space
	Buckets  int    `json:"buckets"`
	Most     int    `json:"most"` // numbers of a text
	Words    string `json:"words"`
}

// config is what Hugging Face's tools look for beside the weights: the labels' names. It names no
// model_type, since theirs are of architectures that their library builds: its PreTrainedConfig
// reads the labels, and its AutoConfig has nothing to build.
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
