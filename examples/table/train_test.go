package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
)

func TestTheBestModelIsExported(t *testing.T) {
	*file, *save = "iris.csv", filepath.Join(t.TempDir(), "model")
	if err := train(t.Context()); err != nil {
		t.Fatal(err)
	}
	var metrics map[string]float64
	text, err := os.ReadFile(filepath.Join(*save, "1", "metrics.json"))
	if err != nil || json.Unmarshal(text, &metrics) != nil || metrics["accuracy"] < 0.9 {
		t.Errorf("metrics %s, %v: want an accuracy from 0.9", text, err)
	}
	made, err := bundle.Provenance(*save, 1)
	best, _ := strconv.Atoi(made["best_step"])
	if want := strconv.Itoa(best + 10*8); err != nil || made["steps"] != want {
		t.Errorf("provenance %v, %v: want %s steps, 10 epochs after the best", made, err, want)
	}
}
