package pretrained

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/approx"
)

// transformers and PEFT answer with what gorun has saved as gorun does, and the other way round.
func TestPeersReadAndWrite(t *testing.T) {
	python := os.Getenv("GORUN_TEST_PYTHON")
	if python == "" {
		t.Skip("GORUN_TEST_PYTHON names no Python with transformers and peft: scripts/pretrained does")
	}
	dir, want := t.TempDir(), map[string][]float32{}
	for name, c := range tunings {
		_, after := c.save(t, filepath.Join(dir, name))
		want[name+"/saved"], want[name+"/merged"] = after, after
	}
	input := make([]float32, 3*224*224)
	fine(t, samples{}.Row(0, input, nil))
	fine(t, writeJSON(dir, "input.json", input))
	base, err := filepath.Abs(tiny(""))
	fine(t, err)
	if out, err := exec.CommandContext(t.Context(), python, "../../scripts/adapters.py", dir, base).CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	text, err := os.ReadFile(filepath.Join(dir, "answers.json"))
	fine(t, err)
	var theirs map[string][]float32
	fine(t, json.Unmarshal(text, &theirs))
	for _, name := range []string{"peft/gpt2", "peft/llama", "peft/distilbert-classifier"} {
		want[name] = answers(t, built(t, opened(t, filepath.Join(dir, name)).Net()))
	}
	for name := range want {
		if d := approx.MaxRelDiff(theirs[name], want[name], 0); !(d < 1e-4) {
			t.Errorf("%s: the answers differ by %g", name, d)
		}
	}
}
