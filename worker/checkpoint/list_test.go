package checkpoint

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// What each listing finds, of one that is whole, that has a byte changed, that is too short,
// and that was not completed.
func TestList(t *testing.T) {
	dir := t.TempDir()
	a := openFolder(dir, osDisk{})
	defer a.Close()
	for step := range 4 {
		publish(t, a, ranked(step, 2), sample(step), maxFileBytes)
	}
	file := func(step, i int) string {
		m, err := a.manifest(t.Context(), step)
		if err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, objectName(step, m.Files[i].Name))
	}
	changed, short := file(1, 1), file(2, 0)
	raw, err := os.ReadFile(changed)
	if err != nil {
		t.Fatal(err)
	}
	raw[len(raw)-1] ^= 1
	if err := os.WriteFile(changed, raw, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(short, 10); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, objectName(3, manifestName))); err != nil {
		t.Fatal(err)
	}
	for _, verify := range []bool{false, true} {
		all, err := a.List(t.Context(), verify)
		if err != nil || len(all) != 4 {
			t.Fatalf("%v, %v", all, err)
		}
		for i, want := range []struct {
			problem string
			damaged bool
		}{{"not completed", false}, {"10 bytes, the manifest says", true}, {"SHA-256 differs", true}, {"", false}} {
			e := all[i]
			if !verify && i == 2 {
				want.problem, want.damaged = "", false
			}
			if e.Step != 3-i || e.Damaged != want.damaged || !strings.Contains(e.Problem, want.problem) || (e.Problem == "") != (want.problem == "") {
				t.Errorf("verify %t: %+v, want %+v", verify, e, want)
			}
			if i > 0 && (e.Ranks != 2 || e.Files != 2 || e.Epoch != 2 || e.Bytes < 39 || e.Job != "7f3a") {
				t.Errorf("%+v", e)
			}
		}
	}
	if none, err := openFolder(filepath.Join(dir, "absent"), osDisk{}).List(t.Context(), true); err != nil || len(none) != 0 {
		t.Errorf("%v, %v", none, err)
	}
}
