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

// task is all that a trainer is told. The ranks of gorun and peer.py read it as JSON.
type task struct {
	Model   string   `json:"model"` // a folder
	Classes []string `json:"classes"`
	LoRA    int      `json:"lora"`
	Batch   int      `json:"batch"` // over all ranks
	Steps   int      `json:"steps"`
	Rate    float64  `json:"rate"`  // of the first step; it falls to zero in a line
	Train   []sample `json:"train"` // in their order
	Test    []sample `json:"test"`
	Log     string   `json:"log"` // where each rank appends its records
}

// sample is tokens with the token that follows each, or with one class.
type sample struct {
	Tokens  []float32 `json:"tokens"`
	Targets []float32 `json:"targets"`
}

// randomText is samples of random tokens. What a step costs doesn't depend on them.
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

// sentences are n shuffled samples from a table with the columns sentence and label.
// The file gets the table's classes.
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

// untrained stands for a session that has made no step.
type untrained struct{ model *model.Model }

func (untrained) Rank() int              { return 0 }
func (untrained) Summary(string, ...any) {}

func (u untrained) Trained() (all []checkpoint.Tensor) {
	for _, p := range u.model.Params() {
		all = append(all, checkpoint.Tensor(p))
	}
	return all
}

// saveStart writes the model that both sides start from, with its new head if it has one.
// Without dropout they compute the same numbers, because nothing else is random.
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
