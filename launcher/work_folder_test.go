package launcher

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// Folders of processes that were killed go with the next job, those of others stay.
func TestFoldersOfTheDeadAreRemoved(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	dead := filepath.Join(dir, "gorun-7f3a-1")
	for _, path := range []string{dead, filepath.Join(dir, "gorun-elsewhere")} {
		if err := os.Mkdir(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dead, heldFile), nil, 0o600); err != nil { // its lock went with it
		t.Fatal(err)
	}
	one, removeOne, err := workFolder("7f3a")
	if err != nil {
		t.Fatal(err)
	}
	two, removeTwo, err := workFolder("7f3a")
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
		t.Errorf("there are %q, want %s, %s and one that is none of ours", names, one, two)
	}
	removeOne()
	removeTwo()
	if names := there(); len(names) != 1 {
		t.Errorf("%q are left, want one that is none of ours", names)
	}
}

// Each job that starts removes the folders of killed ones, and must leave those of others that start.
func TestFoldersOfJobsThatStartTogether(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	var jobs sync.WaitGroup
	for range 8 {
		jobs.Go(func() {
			for range 100 {
				path, remove, err := workFolder("7f3a")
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
