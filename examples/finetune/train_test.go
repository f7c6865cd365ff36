package main

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/examples/internal/pictures/picturestest"
	"github.com/gorun-ml/gorun/examples/mnist/digits"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/model"
)

func TestFrozenLayersAreExportedAsTheyWereLoaded(t *testing.T) {
	other := net
	other.Seed = 7
	m, err := model.Of(other)
	if err != nil {
		t.Fatal(err)
	}
	var weights []checkpoint.Tensor
	loaded := map[string][]byte{}
	for _, p := range m.Params() {
		weights, loaded[p.Name] = append(weights, checkpoint.Tensor(p)), p.Data.Bytes
	}
	files = digits.Files{Files: picturestest.Files(t, 5)}
	*from, *save, *samples, *freeze = filepath.Join(t.TempDir(), "w.safetensors"), filepath.Join(t.TempDir(), "model"), 5, "conv1"
	if err := checkpoint.WriteModel(*from, weights, nil); err != nil {
		t.Fatal(err)
	}
	if err := train(t.Context()); err != nil {
		t.Fatal(err)
	}
	saved, _, err := checkpoint.ReadModel(filepath.Join(*save, "1", "model.safetensors"))
	if err != nil || len(saved) != len(weights) {
		t.Fatalf("%d tensors, %v: want %d", len(saved), err, len(weights))
	}
	for _, w := range saved {
		if same := bytes.Equal(w.Data.Bytes, loaded[w.Name]); same != strings.HasPrefix(w.Name, "conv1.") {
			t.Errorf("%s is as it was loaded: %v", w.Name, same)
		}
	}
}
