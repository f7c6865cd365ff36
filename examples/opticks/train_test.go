package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTrain goes through a few steps, writes a little and exports the model.
func TestTrain(t *testing.T) {
	*text = filepath.Join(t.TempDir(), "book.txt")
	if err := os.WriteFile(*text, []byte(strings.Repeat("not a word of it. ", 20)), 0o600); err != nil {
		t.Fatal(err)
	}
	*places, *width, *blocks, *length = 8, 16, 1, 10
	*batch, *epochs, *save = 16, 1, filepath.Join(t.TempDir(), "model")
	*method, *steps, *validate = "muon", 4, 2 // an epoch has 3 steps
	if err := train(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(*save, "1")); err != nil {
		t.Errorf("no bundle: %v", err)
	}
}
