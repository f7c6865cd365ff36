package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/data/csv"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// A task fully describes one training run. gorun's ranks and peer.py read it as JSON.
type task struct {
	Model   string   `json:"model"` // a directory
	Classes []string `json:"classes"`
	LoRA    int      `json:"lora"`
	Batch   int      `json:"batch"` // global batch size
	Steps   int      `json:"steps"`
	Rate    float64  `json:"rate"`  // initial learning rate; decays linearly to zero
	Train   []sample `json:"train"` // in training order
	Test    []sample `json:"test"`
	Log     string   `json:"log"` // where each rank appends its records
}

// A sample is a token sequence. Its targets are either the next token for each position or a single class.
type sample struct {
	Tokens  []float32 `json:"tokens"`
	Targets []float32 `json:"targets"`
}

// randomText returns samples of random tokens. The cost of a step does not depend on the tokens.
func randomText(n, length, vocabulary int) []sample {
	random := rand.New(rand.NewPCG(1, 0))
	samples := make([]sample, n)
	for i := range samples {
		tokens := make([]float32, length+1)
		for k := range tokens {
			tokens[k] = float32(random.IntN(vocabulary))
		}
		samples[i] = sample{tokens[:length], tokens[1:]}
	}
	return samples
}

// sentences returns n shuffled samples from a table with the columns sentence and label. It sets file.Classes to
// the table's classes.
func sentences(file *pretrained.File, path string, n int) ([]sample, error) {
	table, err := csv.Open(path, csv.Options{})
	if err != nil {
		return nil, err
	}
	texts, err1 := table.Texts("sentence")
	classes, err2 := table.Classes("label")
	tokenizer, err3 := file.Tokenizer()
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	if len(texts) < n {
		return nil, fmt.Errorf("%s has %d sentences, and %d are needed: lower -steps or -test", path, len(texts), n)
	}
	tokens, err := tokenizer.Padded(texts, file.Length, file.Family().Pad)
	if err != nil {
		return nil, err
	}
	file.Classes = classes.Names
	samples := make([]sample, n)
	for i, k := range rand.New(rand.NewPCG(1, 0)).Perm(len(texts))[:n] {
		samples[i] = sample{make([]float32, file.Length), make([]float32, 1)}
		if err := errors.Join(tokens.Read(k, samples[i].Tokens), classes.Read(k, samples[i].Targets)); err != nil {
			return nil, err
		}
	}
	return samples, nil
}

// untrained imitates a training session, so that pretrained.File.Save can save a model's initial weights.
type untrained struct{ model *model.Model }

func (untrained) Rank() int              { return 0 }
func (untrained) Summary(string, ...any) {}

func (u untrained) Trained() (all []checkpoint.Tensor) {
	for _, p := range u.model.Params() {
		all = append(all, checkpoint.Tensor(p))
	}
	return all
}

// saveStart saves the initial model for both gorun and PyTorch, including any new head. If dropout is false, it
// disables dropout in the saved config. Dropout is the only source of randomness, so the two then compute the same
// values.
func saveStart(file *pretrained.File, dir string, dropout bool) error {
	m, err := model.Of(file.Net())
	if err != nil {
		return err
	}
	if err := file.Save(untrained{m}, dir); err != nil || dropout {
		return err
	}
	path := filepath.Join(dir, "config.json")
	var config map[string]json.RawMessage
	if err := readJSON(path, &config); err != nil {
		return err
	}
	for key := range config {
		if strings.HasSuffix(key, "pdrop") || strings.Contains(key, "dropout") {
			config[key] = json.RawMessage("0.0")
		}
	}
	return writeJSON(path, config)
}

func readJSON(path string, v any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

func writeJSON(path string, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}
