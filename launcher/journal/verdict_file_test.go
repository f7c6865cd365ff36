package journal

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
)

func TestVerdictFileIsWholeOrNotThere(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "v.json")
	v := job.Verdict{Job: "7f3a", Status: 3, Cause: &job.Cause{Rank: 2, Host: "h", Kind: control.KindExit, Detail: "exited with status 3", Step: 120}, Generations: 1, Steps: 120, Seconds: 1.5}
	for range 2 { // the second write replaces the first
		if err := WriteVerdict(v, name); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	var got map[string]any
	if err := json.Unmarshal(data, &got); err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{"job", "ok", "status", "cause", "generations", "steps", "seconds"} {
		if _, ok := got[field]; !ok {
			t.Errorf("no field %q in %s", field, data)
		}
	}
	if err := WriteVerdict(v, filepath.Join(dir, "none", "v.json")); err == nil {
		t.Error("no error for a folder that does not exist")
	}
	left, err := os.ReadDir(dir)
	if err != nil || len(left) != 1 {
		t.Errorf("%d files left, want 1 (%v)", len(left), err)
	}
}
