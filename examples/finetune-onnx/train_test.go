package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/onnx"
)

const words = `{"pre_tokenizer": {"type": "BertPreTokenizer"}, "model": {"type": "WordPiece", "unk_token": "?",
	"continuing_subword_prefix": "##", "max_input_chars_per_word": 100, "vocab": {"[PAD]": 0, "?": 1, "spam": 2}}}`

// encoder takes what a BERT takes, and multiplies each token's embedding by a matrix.
func encoder() *onnx.Model {
	m := &onnx.Model{
		Outputs: []onnx.Value{{Name: "hidden", Type: onnx.Float32}},
		Tensors: []onnx.Tensor{
			{Name: "embeddings.weight", Type: onnx.Float32, Shape: []int{3, 2}, Data: bytes.Repeat([]byte{0, 0, 0x80, 0x3f}, 6)},
			{Name: "encoder.weight", Type: onnx.Float32, Shape: []int{2, 2}, Data: make([]byte, 16)},
		},
		Nodes: []onnx.Node{
			{Op: "Gather", In: []string{"embeddings.weight", "input_ids"}, Out: []string{"embedded"}},
			{Op: "MatMul", In: []string{"embedded", "encoder.weight"}, Out: []string{"hidden"}},
		},
	}
	for _, name := range []string{"input_ids", "attention_mask", "token_type_ids"} {
		m.Inputs = append(m.Inputs, onnx.Value{Name: name, Type: onnx.Int64, Shape: []onnx.Dim{{Name: "batch_size"}, {Name: "sequence_length"}}})
	}
	return m
}

func TestTheBundleTakesTheFilesInputsAndHasLearnt(t *testing.T) {
	dir, before := t.TempDir(), encoder()
	file, err := before.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{"model.onnx": file, "tokenizer.json": []byte(words)}
	for _, kind := range []string{"easy-ham-1", "easy-ham-2", "hard-ham-1", "spam-1", "spam-2"} {
		if err := os.Mkdir(filepath.Join(dir, kind), 0o700); err != nil {
			t.Fatal(err)
		}
		for i := range 8 {
			files[fmt.Sprintf("%s/%d.txt", kind, i)] = fmt.Appendf(nil, "Subject: %s\n\nMail %d.", kind, i)
		}
	}
	for name, data := range files {
		if err := os.WriteFile(filepath.Join(dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	*from, *tokenizer, *folder, *save = filepath.Join(dir, "model.onnx"), dir, dir, filepath.Join(dir, "trained")
	*length, *samples = 4, 32
	if err := train(t.Context()); err != nil {
		t.Fatal(err)
	}
	if file, err = os.ReadFile(filepath.Join(*save, bundle.ModelFile(1))); err != nil {
		t.Fatal(err)
	}
	after, err := onnx.Parse(file)
	if err != nil {
		t.Fatal(err)
	}
	if len(after.Inputs) != 3 || after.Inputs[1].Name != "attention_mask" || after.Inputs[1].Type != onnx.Int64 {
		t.Errorf("the bundle takes %v", after.Inputs)
	}
	for _, w := range before.Tensors {
		if same := bytes.Equal(after.Tensor(w.Name).Data, w.Data); same != (w.Name == "embeddings.weight") {
			t.Errorf("%s is as it was: %v", w.Name, same)
		}
	}
}
