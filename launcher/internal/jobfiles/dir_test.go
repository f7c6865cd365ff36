package jobfiles

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
)

// The next job removes the directories of killed processes and leaves other directories alone.
func TestFoldersOfTheDeadAreRemoved(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	dead := filepath.Join(dir, "gorun-7f3a-1")
	for _, path := range []string{dead, filepath.Join(dir, "gorun-elsewhere")} {
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dead, lockFile), nil, 0o600); err != nil { // unlocked, because its owner is dead
		t.Fatal(err)
	}
	one, removeOne, err := NewDir("7f3a")
	if err != nil {
		t.Fatal(err)
	}
	two, removeTwo, err := NewDir("7f3a")
	if err != nil {
		t.Fatal(err)
	}
	there := func() (names []string) {
		all, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range all {
			names = append(names, f.Name())
		}
		return names
	}
	if names := there(); len(names) != 3 {
		t.Errorf("there are %q, want %s, %s and a directory that is not gorun's", names, one, two)
	}
	removeOne()
	removeTwo()
	if names := there(); len(names) != 1 {
		t.Errorf("%q are left, want a directory that is not gorun's", names)
	}
}

// A starting job removes the directories of killed jobs, but must not remove those of jobs that are starting
// concurrently.
func TestFoldersOfJobsThatStartTogether(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var jobs sync.WaitGroup
	for range 8 {
		jobs.Go(func() {
			for range 100 {
				path, remove, err := NewDir("7f3a")
				if err == nil {
					_, err = os.Stat(path)
					remove()
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	jobs.Wait()
}

// The sweep removes the files that gorun staged for a killed agent's ranks, and keeps the files that the ranks
// saved.
func TestSweepKeepsSavedFiles(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"gorun-saved-1", "gorun-idle-1"} {
		s := NewStager(filepath.Join(dir, name), "", func(_ string, w io.Writer) error {
			_, err := io.WriteString(w, "given")
			return err
		})
		if _, err := s.workdir(&control.Task{Files: []control.File{{Name: "input", Digest: "1", Mode: 0o600}, {Name: "changed", Digest: "2", Mode: 0o600}}}); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(s.folder, lockFile), "")
	}
	work := filepath.Join(dir, "gorun-saved-1", ranksFolder)
	write(t, filepath.Join(work, "changed"), "other") // same size as the original
	write(t, filepath.Join(work, "weights"), "trained")
	removeAbandoned(dir)
	removeAbandoned(dir)
	left, _ := filepath.Glob(filepath.Join(dir, "*", "*", "*"))
	if want := []string{filepath.Join(work, "changed"), filepath.Join(work, "weights")}; !slices.Equal(left, want) {
		t.Errorf("%q are left, want %q", left, want)
	}
	if _, err := os.Stat(filepath.Join(dir, "gorun-idle-1")); err == nil {
		t.Error("a folder without saved files was kept")
	}
}
