package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"
)

// tiny DIR writes a Llama model with random weights and a context of 128 tokens. Each token is one character.
func tiny(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: tiny DIR")
	}
	dir := ts.MkAbs(args[0])
	ts.Check(os.CopyFS(dir, os.DirFS(filepath.Join(ts.Getenv("REPO"), "internal", "compute", "family", "testdata", "llama"))))
	vocabulary := make(map[string]int)
	for id := range 272 {
		character := rune(id)
		if id < ' ' || id > '~' {
			character += 'Ѐ'
		}
		vocabulary[string(character)] = id
	}
	text, err := json.Marshal(map[string]any{
		"model":   map[string]any{"type": "BPE", "vocab": vocabulary, "merges": []string{}},
		"decoder": map[string]string{"type": "Fuse"},
	})
	ts.Check(err)
	ts.Check(os.WriteFile(filepath.Join(dir, "tokenizer.json"), text, 0o600))
}

// quoted NAME FILE sets the variable NAME to the line in FILE, quoted as a JSON string.
func quoted(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: quoted NAME FILE")
	}
	text, err := json.Marshal(strings.TrimSuffix(ts.ReadFile(args[1]), "\n"))
	ts.Check(err)
	ts.Setenv(args[0], string(text))
}
