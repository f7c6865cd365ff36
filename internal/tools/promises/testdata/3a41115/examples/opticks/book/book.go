// Package book is Newton's Opticks, a text of half a million characters that every Go installation
// has among its tests.
package book

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/gorun-ml/gorun/examples/internal/cache"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/tokens"
)

const (
	name   = "Isaac.Newton-Opticks.txt"
	digest = "d4a9ac22462b35e7821a4f2706c211093da678620a8f9997989ee7cf8d507bbd"
)

// Load is a text as one token a character. Without a path it is the Opticks.
func Load(path string) (*data.Array, *tokens.Vocabulary, error) {
	path, err := Path(path)
	if err != nil {
		return nil, nil, err
	}
	return tokens.Text(path)
}

// Path is the given path or, without one, that of the Opticks.
func Path(given string) (string, error) {
	if given != "" {
		return given, nil
	}
	return opticks()
}

// opticks is where the book lies: in the user's cache, where it is put on the first call. Ranks
// on other hosts need no Go.
func opticks() (string, error) {
	kept, cached := cache.Path("opticks", name)
	if text, err := os.ReadFile(kept); cached == nil && err == nil && whole(text) {
		return kept, nil
	}
	out, err := exec.Command("go", "env", "GOROOT").Output()
	root := strings.TrimSpace(string(out))
	if err == nil && root == "" {
		err = errors.New("it says nothing")
	}
	if err != nil {
		return "", fmt.Errorf("the Opticks are part of Go, and go env GOROOT: %w; name another text with --text", err)
	}
	path := filepath.Join(root, "src", "testdata", name)
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("the Opticks: %w: name another text with --text", err)
	}
	if !whole(text) {
		return "", fmt.Errorf("data file %s: SHA-256 is %x, want %s: ranks would read different books; name one with --text", path, sha256.Sum256(text), digest)
	}
	if cached == nil && cache.Keep(kept, bytes.NewReader(text)) == nil {
		return kept, nil
	}
	return path, nil
}

func whole(text []byte) bool { return fmt.Sprintf("%x", sha256.Sum256(text)) == digest }

// Digest identifies a text by its tokens and what they stand for.
func Digest(text *data.Array, v *tokens.Vocabulary) string {
	h := sha256.New()
	_, _ = h.Write(text.Bytes) // a hash takes all
	_, _ = h.Write([]byte(strings.Join(v.Tokens(), "")))
	return fmt.Sprintf("sha256:%x", h.Sum(nil))
}
