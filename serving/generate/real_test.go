package generate

import (
	"encoding/json"
	"os"
	"slices"
	"sync"
	"testing"
)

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
