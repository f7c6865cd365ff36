package tokens

import (
	"cmp"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// realFile is the tokenizer.json of a model: from Hugging Face's cache, or else from its hub.
func realFile(t testing.TB, name string) []byte {
	t.Helper()
	if os.Getenv("GORUN_TEST_HUB") != "1" {
		t.Skip("needs GORUN_TEST_HUB=1, and the hub")
	}
	home := cmp.Or(os.Getenv("HF_HOME"), filepath.Join(os.Getenv("HOME"), ".cache", "huggingface"))
	cached, _ := filepath.Glob(filepath.Join(home, "hub", "models--"+strings.ReplaceAll(name, "/", "--"), "snapshots", "*", "tokenizer.json"))
	for _, path := range cached {
		if file, err := os.ReadFile(path); err == nil {
			return file
		}
	}
	client := http.Client{Timeout: 5 * time.Minute}
	r, err := client.Get(cmp.Or(os.Getenv("HF_ENDPOINT"), "https://huggingface.co") + "/" + name + "/resolve/main/tokenizer.json")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	file, err := io.ReadAll(r.Body)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %v", name, r.Status, err)
	}
	return file
}

func TestRealTokenizers(t *testing.T) {
	for name, digests := range golden(t, "real.txt") {
		t.Run(name, func(t *testing.T) { compare(t, parsed(t, realFile(t, name)), digests) })
	}
}

// BenchmarkReal encodes the paragraphs of Newton's Opticks, of which a tokenizer has seen no word.
// scripts/tokens.py speed does the same with Hugging Face's library.
func BenchmarkReal(b *testing.B) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		b.Fatal(err)
	}
	book, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(root)), "src", "testdata", "Isaac.Newton-Opticks.txt"))
	if err != nil {
		b.Skip(err)
	}
	paragraphs := strings.Split(string(book), "\n\n")
	for name := range golden(b, "real.txt") {
		b.Run(name, func(b *testing.B) {
			k := parsed(b, realFile(b, name))
			b.SetBytes(int64(len(book)))
			start := processorTime(b)
			for b.Loop() {
				for k.workspaces.Get() != nil { // forgets all words
				}
				for _, p := range paragraphs {
					k.Plain(p)
				}
			}
			b.ReportMetric(float64(b.N*len(book))/1e6/(processorTime(b)-start).Seconds(), "MB/cpu-s")
		})
	}
}
