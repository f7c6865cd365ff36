package pretrained

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker"
)

// transformers and PEFT answer with what gorun has saved as gorun does, and the other way round.
func TestPeersReadAndWrite(t *testing.T) {
	python := os.Getenv("GORUN_TEST_PYTHON")
	if python == "" {
		t.Skip("GORUN_TEST_PYTHON names no Python with transformers and peft: scripts/interop/pretrained does")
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
	if out, err := exec.CommandContext(t.Context(), python, "../../scripts/interop/adapters.py", dir, base).CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	text, err := os.ReadFile(filepath.Join(dir, "answers.json"))
	fine(t, err)
	var theirs map[string][]float32
	fine(t, json.Unmarshal(text, &theirs))
	own, _ := filepath.Glob(filepath.Join(dir, "peft", "*"))
	if len(own) < 20 {
		t.Fatalf("PEFT saved only %q", own)
	}
	for _, folder := range own {
		name := "peft/" + filepath.Base(folder)
		t.Run(name, func(t *testing.T) {
			f, warning := warned(t, folder)
			edited := strings.Contains(name, "fewer") || strings.Contains(name, "excluded")
			if strings.Contains(warning, "settings in") || edited != (warning != "") {
				t.Errorf("the warning is %q: each of PEFT's keys needs a field or a rule", warning)
			}
			m := built(t, f.Net())
			want[name] = answers(t, m)
			// They can be trained further, and saved in both forms.
			again, merged := t.TempDir(), t.TempDir()
			trained(t, m, func(s *worker.Session) error { return errors.Join(f.Save(s, again), f.SaveMerged(s, merged)) })
			after := answers(t, m)
			for _, saved := range []string{again, merged} {
				if d := approx.MaxRelDiff(answers(t, built(t, opened(t, saved).Net())), after, 0); !(d < 1e-4) {
					t.Errorf("after more training and saving, the answers differ by %g", d)
				}
			}
		})
	}
	for name := range want {
		if d := approx.MaxRelDiff(theirs[name], want[name], 0); !(d < 1e-4) {
			t.Errorf("%s: the answers differ by %g", name, d)
		}
	}
}
