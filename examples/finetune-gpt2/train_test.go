package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSavedModelWritesTheText(t *testing.T) {
	dir := t.TempDir()
	*name, *text = filepath.Join(dir, "tiny"), filepath.Join(dir, "my.txt")
	*length, *steps, *rate, *prompt = 8, 80, 0.03, "the film"
	must(t, errors.Join(
		os.CopyFS(*name, os.DirFS("../../internal/compute/family/testdata/gpt2")),
		os.CopyFS(*name, os.DirFS("../sentiment/testdata")),
		os.WriteFile(*text, []byte(strings.Repeat("the film is good . ", 20)), 0o600),
	))
	for rank, weights := range map[int]string{8: "adapter_model.safetensors", 0: "model.safetensors"} {
		*lora, *half, *save = rank, rank > 0, t.TempDir()
		must(t, train(t.Context()))
		_, err := os.Stat(filepath.Join(*save, weights))
		must(t, err)
		file, err := pretrained.Open(*save)
		must(t, err)
		writer, err := generate.Load(file, generate.Options{})
		must(t, err)
		got, err := writer.Generate(t.Context(), generate.Request{Tokens: []int{5, 6}, MaxTokens: 4}, nil) // "the film"
		must(t, errors.Join(err, writer.Close(), file.Close()))
		if want := "is good. the"; strings.TrimSpace(got.Text) != want {
			t.Errorf("--lora %d writes %q, want %q", rank, got.Text, want)
		}
	}
}
