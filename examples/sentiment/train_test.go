package main

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/engine"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/serving/texts"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestSavedModelTellsPraiseFromBlame(t *testing.T) {
	dir := t.TempDir()
	*save = filepath.Join(dir, "bundle")
	*name, *path, *weights = filepath.Join(dir, "tiny"), filepath.Join(dir, "reviews.csv"), filepath.Join(dir, "trained")
	*length, *epochs, *batch, *rate = 8, 10, 8, 0.01
	must(t, errors.Join(
		os.CopyFS(*name, os.DirFS("../../internal/compute/family/testdata/distilbert")),
		os.CopyFS(*name, os.DirFS("testdata")),
		os.WriteFile(*path, []byte("label,sentence\n"+strings.Repeat("yes,the film is good\nno,the film is bad\nyes,\"good, good\"\nno,a bad film\n", 10)), 0o600),
	))
	must(t, train(t.Context()))

	file, err := pretrained.Open(*weights)
	must(t, err)
	defer file.Close()
	file.Length, file.Classes = *length, file.Family().Labels
	m, err := model.Of(file.Net())
	must(t, err)
	must(t, m.Compile(1))
	tokenizer, err := file.Tokenizer()
	must(t, err)
	for sentence, want := range map[string]string{"the film is good": "yes", "the film is bad": "no"} {
		tokens, err := tokenizer.Padded([]string{sentence}, *length, 0)
		must(t, err)
		must(t, tokens.Read(0, kernels.As[float32](m.Inputs()[0].Data)))
		out, err := m.Forward()
		must(t, err)
		logits := kernels.As[float32](out.Data)
		if got := file.Classes[slices.Index(logits, slices.Max(logits))]; got != want {
			t.Errorf("%q is judged %s, want %s", sentence, got, want)
		}
		if got := served(t, sentence); got != want {
			t.Errorf("the bundle judges %q %s, want %s", sentence, got, want)
		}
	}
}

// served is the class that the bundle gives a sentence.
func served(t *testing.T, sentence string) string {
	prepared, err := bundle.Prepared(*save, 1)
	must(t, err)
	graph, err := bundle.Load(*save, 1)
	must(t, err)
	e, err := engine.Load(graph)
	must(t, err)
	text := binary.LittleEndian.AppendUint32(nil, uint32(len(sentence)))
	out, err := texts.Engine{Engine: e, Reader: texts.For(prepared, e.Inputs())}.Run([]serving.Tensor{
		{Name: export.Input, Type: serving.BYTES, Shape: []int{1}, Data: append(text, sentence...)},
	})
	must(t, err)
	logits := kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: out[0].Data})
	return prepared.Labels[slices.Index(logits, slices.Max(logits))]
}
