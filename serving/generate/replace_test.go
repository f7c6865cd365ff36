package generate

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/formats/weights"
)

func TestLoadedModelIgnoresChangesToItsFiles(t *testing.T) {
	other := folder(t, "mistral", letters)
	editWeights(t, other, func(_ string, _ []int, values []float32) { slices.Reverse(values) })
	content, err := os.ReadFile(filepath.Join(other, weights.ModelFile))
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"float32", "bfloat16", "int8"} {
		dir := folder(t, "mistral", letters)
		f, path := open(t, dir), filepath.Join(dir, weights.ModelFile)
		f.BFloat16, f.Int8 = kind == "bfloat16", kind == "int8"
		m, err := Load(f, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer m.Close()
		r := Request{Prompt: strings.Repeat("to be, ", 10), MaxTokens: 20, Temperature: 1, Seed: 1}
		want := written(t, m, r).Text
		for i, change := range []func() error{
			func() error { return os.WriteFile(path, content, 0o600) },
			func() error { return os.Truncate(path, 0) },
			func() error { return os.RemoveAll(dir) },
			f.Close,
		} {
			if err := change(); err != nil {
				t.Fatal(err)
			}
			if got := written(t, m, r).Text; got != want {
				t.Fatalf("%s: after change %d the text is %q, want %q", kind, i, got, want)
			}
		}
	}
}

func TestLoadRefusesFileThatChanged(t *testing.T) {
	for _, quantized := range []bool{false, true} {
		dir := folder(t, "mistral", letters)
		f := open(t, dir)
		f.Int8 = quantized
		put(t, dir, weights.ModelFile, "")
		if _, err := Load(f, Options{}); err == nil || !strings.Contains(err.Error(), "changed while the model was loading") {
			t.Errorf("int8 %t: error %v, want one about the changed file", quantized, err)
		}
	}
}
