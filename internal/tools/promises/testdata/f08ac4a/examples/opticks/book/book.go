// Package book loads Newton's Opticks, a text of half a million characters that ships with Go as test data.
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

// Load reads a text file and tokenizes it by character. If path is empty, it reads the Opticks.
func Load(path string) (*data.Array, *tokens.Vocabulary, error) {
	path, err := Path(path)
	if err != nil {
		return nil, nil, err
	}
	return tokens.Text(path)
}

// Path returns the given path, or the path of the Opticks if given is empty.
func Path(given string) (string, error) {
	if given != "" {
		return given, nil
	}
	return opticks()
}

// opticks returns the path of the book. The first call copies the book into the user's cache, so that ranks can
// later find it on hosts without Go.
func opticks() (string, error) {
	kept, cached := cache.Path("opticks", name)
	if text, err := os.ReadFile(kept); cached == nil && err == nil && whole(text) {
		return kept, nil
	}
	out, err := exec.Command("go", "env", "GOROOT").Output()
	root := strings.TrimSpace(string(out))
	if err == nil && root == "" {
		err = errors.New("empty output")
	}
	if err != nil {
		return "", fmt.Errorf("cannot find the Opticks, which ship with Go: go env GOROOT: %w; choose another text with --text", err)
	}
	path := filepath.Join(root, "src", "testdata", name)
	text, err := os.ReadFile(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the Opticks: %w; choose another text with --text", err)
	}
	if !whole(text) {
		return "", fmt.Errorf("data file %s: SHA-256 is %x, want %s: ranks would read different books; choose a text with --text", path, sha256.Sum256(text), digest)
	}
	if cached == nil && cache.Keep(kept, bytes.NewReader(text)) == nil {
		return kept, nil
	}
	return path, nil
}

func whole(text []byte) bool { return fmt.Sprintf("%x", sha256.Sum256(text)) == digest }

// Digest returns a checksum of a text's tokens and its vocabulary.
func Digest(text *data.Array, v *tokens.Vocabulary) string {
	h := sha256.New()
	_, _ = h.Write(text.Bytes) // writing to a hash never fails
	_, _ = h.Write([]byte(strings.Join(v.Tokens(), "")))
	return fmt.Sprintf("sha256:%x", h.Sum(nil))
}
