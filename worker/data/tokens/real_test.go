package tokens

import (
	"cmp"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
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

func opticks(b *testing.B) string {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		b.Fatal(err)
	}
	book, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(root)), "src", "testdata", "Isaac.Newton-Opticks.txt"))
	if err != nil {
		b.Skip(err)
	}
	return string(book)
}

// measure encodes texts with each real tokenizer, which has seen none of their words.
func measure(b *testing.B, texts ...string) {
	size := len(strings.Join(texts, ""))
	for name := range golden(b, "real.txt") {
		b.Run(name, func(b *testing.B) {
			k := parsed(b, realFile(b, name))
			runtime.GC()
			start := processorTime(b)
			for b.Loop() {
				k.workspaces = sync.Pool{}
				for _, text := range texts {
					k.Plain(text)
				}
			}
			b.ReportMetric(float64(b.N*size)/1e6/(processorTime(b)-start).Seconds(), "MB/cpu-s")
		})
	}
}

// scripts/fixtures/tokens.py speed does the same with Hugging Face's library.
func BenchmarkParagraphs(b *testing.B) { measure(b, strings.Split(opticks(b), "\n\n")...) }

// The text is 10 MB of letters, without a space.
func BenchmarkOneWord(b *testing.B) {
	letters := strings.Join(strings.FieldsFunc(opticks(b), func(r rune) bool { return r < 'a' || r > 'z' }), "")
	measure(b, strings.Repeat(letters, 30)[:10_000_000])
}
