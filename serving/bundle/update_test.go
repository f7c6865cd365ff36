package bundle

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

var (
	victimDir  = flag.String("victim-dir", "", "bundle that TestVictim writes to until it is killed")
	victimStep = flag.Int("victim-step", 0, "at which step")
	victimDrop = flag.Int("victim-drop", 0, "version that it takes out; 0 to add one")
)

// TestVictim is the process that TestAWriterIsKilled kills; by itself it does nothing.
func TestVictim(t *testing.T) {
	if *victimDir == "" {
		return
	}
	steps := 0
	step := func() {
		steps++
		if steps == *victimStep {
			syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {} // until the signal has come
		}
	}
	var err error
	if *victimDrop > 0 {
		err = drop(*victimDir, *victimDrop, step)
	} else {
		_, err = write(*victimDir, doubled(), step)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestAWriterIsKilled kills a writer before each change that others see. What it had ready is
// there as soon as anybody writes, and nothing else is left of it.
func TestAWriterIsKilled(t *testing.T) {
	testsize.Long(t)
	for _, c := range []struct {
		name         string
		before, drop int
		undone, done []int
	}{
		{"the first version", 0, 0, nil, []int{1}},
		{"another version", 2, 0, []int{1, 2}, []int{1, 2, 3}},
		{"a version that goes", 2, 2, []int{1, 2}, []int{1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			before := filepath.Join(t.TempDir(), "digits")
			for range c.before {
				if _, err := Write(before, doubled()); err != nil {
					t.Fatal(err)
				}
			}
			killed := true
			for at := 1; killed; at++ {
				dir := filepath.Join(t.TempDir(), "digits")
				if c.before > 0 {
					if err := os.CopyFS(dir, os.DirFS(before)); err != nil {
						t.Fatal(err)
					}
				}
				victim := exec.Command(os.Args[0], "-test.run=^TestVictim$", "-victim-dir="+dir, "-victim-step="+strconv.Itoa(at), "-victim-drop="+strconv.Itoa(c.drop))
				out, err := victim.CombinedOutput()
				if killed = err != nil; killed && victim.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
					t.Fatalf("%v: %s", err, out)
				}
				if err := Finish(dir); err != nil {
					t.Fatalf("killed at step %d: %v", at, err)
				}
				want := c.done
				if at == 1 { // it was not ready yet
					want = c.undone
				}
				if got, err := Versions(dir); err != nil || !slices.Equal(got, want) {
					t.Errorf("killed at step %d: versions %v, %v; want %v", at, got, err, want)
				}
				if len(want) > 0 {
					if err := Verify(dir); err != nil {
						t.Errorf("killed at step %d: %v", at, err)
					}
				}
				for _, name := range names(t, dir) {
					if strings.HasPrefix(name, unfinished) {
						t.Errorf("killed at step %d: left behind %s", at, name)
					}
				}
				if !killed && at < 6 {
					t.Errorf("it has %d steps only", at-1)
				}
			}
		})
	}
}

func names(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func TestWritersAtOnceEachAddTheirs(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "digits")
	const writers = 8
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			if _, err := Write(dir, doubled()); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if got, err := Versions(dir); err != nil || len(got) != writers {
		t.Errorf("versions %v, %v; want %d", got, err, writers)
	}
	if err := Verify(dir); err != nil {
		t.Error(err)
	}
}

// TestAVersionGoes takes versions out: what is left is a bundle as if they had never been there,
// of which the newest that is left is described.
func TestAVersionGoes(t *testing.T) {
	dir := written(t)
	want, err := os.ReadFile(filepath.Join(dir, sums))
	if err != nil {
		t.Fatal(err)
	}
	if err := Drop(dir, 1); err == nil || !strings.Contains(err.Error(), "remove the directory") {
		t.Errorf("the only version: %v", err)
	}
	if _, err := Write(dir, doubled()); err != nil {
		t.Fatal(err)
	}
	if err := Drop(dir, 3); err == nil || !strings.Contains(err.Error(), "has no version 3: it has [1 2]") {
		t.Errorf("a version that is not there: %v", err)
	}
	if err := WriteSignature(dir, []byte("{}")); err != nil {
		t.Fatal(err)
	}
	if err := Drop(dir, 2); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, sums)); err != nil || string(got) != string(want) {
		t.Errorf("%v\n%s\nwant\n%s", err, got, want)
	}
	if text, err := Signature(dir); text != nil || err != nil {
		t.Errorf("signed still, %v", err)
	}
	if err := Verify(dir); err != nil {
		t.Error(err)
	}
}
