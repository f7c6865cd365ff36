package generate

import (
	"encoding/json"
	"flag"
	"math"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/examples/opticks/book"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels/vec"
)

var perplexityTokens = flag.Int("perplexity-tokens", 512, "length of the text in TestRealInt8Perplexity")

// Real models write what they do in transformers. scripts/fixtures/greedy.py has made the file.
func TestRealGreedyText(t *testing.T) {
	if os.Getenv("GORUN_TEST_HUB") != "1" {
		t.Skip("needs models from the hub: set GORUN_TEST_HUB=1")
	}
	var cases []struct {
		Model, Prompt, Text string
		Most                int
		Tokens              []int
	}
	file, err := os.ReadFile("testdata/greedy.json")
	if err != nil || json.Unmarshal(file, &cases) != nil {
		t.Fatal("testdata/greedy.json can't be read: ", err)
	}
	for _, name := range []string{"openai-community/gpt2", "HuggingFaceTB/SmolLM2-135M-Instruct"} {
		m, err := Load(open(t, name), Options{})
		if err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		asked := 0
		for _, c := range cases {
			if c.Model != name {
				continue
			}
			asked++
			all.Go(func() {
				r := Request{Prompt: c.Prompt, MaxTokens: c.Most}
				if got := written(t, m, r); got.Text != c.Text || !slices.Equal(got.Tokens, c.Tokens) {
					t.Errorf("%s continues %q with %q, want %q", name, c.Prompt, got.Text, c.Text)
				}
				r.Temperature, r.TopP, r.MaxTokens = 0.8, 0.9, 8
				if first, second := written(t, m, r), written(t, m, r); first.Text != second.Text {
					t.Errorf("%s with one seed writes %q, and then %q", name, first.Text, second.Text)
				}
			})
		}
		all.Wait()
		if err := m.Close(); err != nil || asked == 0 {
			t.Errorf("%s: %d prompts, error %v", name, asked, err)
		}
	}
}

// perplexity returns a model's perplexity on the tokens, which it reads in separate windows of 512.
func perplexity(e *engine, tokens []int) float64 {
	var loss, count float64
	for window := range slices.Chunk(tokens, 512) {
		var c cache
		for first := 0; first < len(window)-1; first += chunkRows {
			end := min(first+chunkRows, len(window)-1)
			e.add(&c, window, first, end)
			e.run(end - first)
			for row, next := range window[first+1 : end+1] {
				loss += float64(vec.LogSumExp(e.logits(row)) - e.logits(row)[next])
				count++
			}
		}
		e.pool.release(&c)
	}
	return math.Exp(loss / count)
}

// The text is from Newton's Opticks, which comes with Go.
func TestRealInt8Perplexity(t *testing.T) {
	if os.Getenv("GORUN_TEST_HUB") != "1" {
		t.Skip("needs models from the hub: set GORUN_TEST_HUB=1")
	}
	path, err := book.Path("")
	if err != nil {
		t.Fatal(err)
	}
	opticks, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(string(opticks[10000:])), " ")
	for _, name := range []string{"openai-community/gpt2", "HuggingFaceTB/SmolLM2-135M-Instruct"} {
		f := open(t, name)
		m, e := halted(t, f, Options{})
		tokens := m.tokenizer.Encode(text)[:*perplexityTokens]
		want := perplexity(e, tokens)
		f.Int8 = true
		_, e = halted(t, f, Options{})
		got := perplexity(e, tokens)
		t.Logf("%s: perplexity %.3f in float32, and %.3f in 8 bits (%+.2f%%)", name, want, got, 100*(got/want-1))
		if !approx.Equal(got/want, 1, 0.01) {
			t.Errorf("%s: 8-bit weights change the perplexity by more than 1%%", name)
		}
	}
}
