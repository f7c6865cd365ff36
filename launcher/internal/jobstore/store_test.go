package jobstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
)

func TestOneKeeperHoldsARecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := t.TempDir()
		s, program := Open(Folder(state, "cluster"), "h1"), filepath.Join(state, "digest")
		h, err := s.Hold("j", 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.WriteFile(program, []byte("code"), 0o600), h.Keep([]byte("spec"), []string{program}), h.Write(Record{ID: "j", Attempt: 2}), os.Remove(program)); err != nil {
			t.Fatal(err)
		}
		taken := func(when string, attempt int) {
			t.Helper()
			if _, err := s.Hold("j", attempt); !errors.Is(err, ErrTaken) {
				t.Errorf("%s: error %v, want ErrTaken", when, err)
			}
		}
		taken("while it is held", 2)
		if r := ReportAll(state)["h1"]; len(r.Copies) != 1 || !r.Copies[0].Live {
			t.Errorf("report %+v, want one live copy", r)
		}

		h.Release()
		s.Sweep()
		taken("for an earlier attempt", 1)
		spec, files, err := s.Spec("j")
		if r := s.Report(); err != nil || string(spec) != "spec" || len(files) != 1 || len(r.Copies) != 1 || r.Copies[0].Live {
			t.Errorf("spec %q, files %v, error %v, report %+v", spec, files, err, r)
		}

		if h, err = s.Hold("j", 2); err != nil {
			t.Fatal(err)
		}
		if err := h.End(); err != nil {
			t.Fatal(err)
		}
		taken("after the end", 3)
		if left, _ := os.ReadDir(string(s)); len(left) != 1 || len(s.Report().Ended) != 1 {
			t.Errorf("the store has %v, want only the note of the end", left)
		}
	})
}
