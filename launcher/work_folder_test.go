package launcher

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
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
	if err := os.WriteFile(filepath.Join(dead, heldFile), nil, 0o600); err != nil { // unlocked, because its owner is dead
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

// A starting job removes the directories of killed jobs, but must not remove those of jobs that are starting
// concurrently.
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

// The sweep removes the files that gorun staged for a killed agent's ranks, and keeps the files that the ranks
// saved.
func TestSweepKeepsSavedFiles(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"gorun-saved-1", "gorun-idle-1"} {
		s := newStager(filepath.Join(dir, name), "", func(_ string, w io.Writer) error {
			_, err := io.WriteString(w, "given")
			return err
		})
		if _, err := s.workdir(&control.Task{Files: []control.File{{Name: "input", Digest: "1", Mode: 0o600}, {Name: "changed", Digest: "2", Mode: 0o600}}}); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(s.folder, heldFile), "")
	}
	work := filepath.Join(dir, "gorun-saved-1", ranksFolder)
	write(t, filepath.Join(work, "changed"), "other") // same size as the original
	write(t, filepath.Join(work, "weights"), "trained")
	sweep(dir)
	sweep(dir)
	left, _ := filepath.Glob(filepath.Join(dir, "*", "*", "*"))
	if want := []string{filepath.Join(work, "changed"), filepath.Join(work, "weights")}; !slices.Equal(left, want) {
		t.Errorf("%q are left, want %q", left, want)
	}
	if _, err := os.Stat(filepath.Join(dir, "gorun-idle-1")); err == nil {
		t.Error("a folder without saved files was kept")
	}
}

// An agent must not delete files that the launcher failed to store, even if it missed the error.
func TestFailedTransferIsNotConfirmed(t *testing.T) {
	for name, piece := range map[string]control.FilePiece{
		"damaged":    {Name: []byte("weights"), Data: []byte("x"), SHA256: "other"},
		"incomplete": {Name: []byte("weights"), Data: []byte("x")},
		"outside":    {Name: []byte("../weights"), Link: []byte("x")},
	} {
		var folders remoteFolders
		_ = folders.receive("h1", t.TempDir(), piece)
		if folders.note("h1", control.AgentFolder{Host: "h1", Path: "/tmp/work", State: control.FolderSent}) {
			t.Errorf("%s: the transfer was confirmed", name)
		}
		folders.await(t.Context())
		v := folders.correct(job.Verdict{Summary: "model saved to weights · 2 s"}, "h1", "here", "/home")
		if want := "model saved to h1:/tmp/work/weights · 2 s"; v.Summary != want || len(v.Folders) != 1 {
			t.Errorf("%s: the verdict has %q and %v, want %q and the folder", name, v.Summary, v.Folders, want)
		}
	}
}

func TestLastLineNamesTheHostOfAModelThatIsNotHere(t *testing.T) {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "shared", "2", "model.onnx"), "")
	for phrase, want := range map[string]string{
		"model saved to shared, version 2": "model saved to shared, version 2",
		"model saved to shared, version 3": "model saved to h1:" + dir + "/shared, version 3",
		"model saved to /scratch/weights":  "model saved to h1:/scratch/weights",
		"model saved to s3://models/line":  "model saved to s3://models/line",
	} {
		if got := new(remoteFolders).correct(job.Verdict{Summary: phrase}, "h1", "here", dir).Summary; got != want {
			t.Errorf("the last line is %q, want %q", got, want)
		}
	}
}
