package book

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOpticks(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", home)
	t.Setenv("HOME", home)
	read := func(what string) {
		t.Helper()
		text, vocabulary, err := Load("")
		if err != nil {
			t.Fatalf("%s: %v", what, err)
		}
		numbers := make([]float32, text.Len())
		if err := text.Numbers(0, numbers); err != nil {
			t.Fatal(err)
		}
		tokens := make([]int, len(numbers))
		for i, n := range numbers {
			tokens[i] = int(n)
		}
		if whole := vocabulary.Decode(tokens...); !strings.Contains(whole, "My Design in this Book is not to explain the Properties of Light by") || len(whole) < 500_000 {
			t.Errorf("%s: %d characters of %d kinds are no Opticks", what, text.Len(), vocabulary.Size())
		}
	}
	// The go command finds its own folders without the user's.
	read("from Go")
	path := os.Getenv("PATH")
	t.Setenv("PATH", home)
	read("from the cache, without Go")

	if _, _, err := Load(filepath.Join(home, "none")); err == nil {
		t.Error("a text that isn't there was read")
	}
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	if _, _, err := Load(""); err == nil || !strings.Contains(err.Error(), "choose another text with --text") {
		t.Errorf("without Go and cache: %v", err)
	}
	t.Setenv("PATH", path)
}
