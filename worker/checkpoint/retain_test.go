package checkpoint

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

func TestRetainKeepsTheNewest(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []int{9, 10, 1_000_000_000, 11, 100} {
		mustWrite(t, dir, step)
	}
	// A damaged one does not count as kept.
	if err := os.WriteFile(filepath.Join(mustWrite(t, dir, 50), manifestName), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(mustWrite(t, dir, 5), manifestName), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	foreign := filepath.Join(dir, "notes")
	if err := os.Mkdir(foreign, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := Retain(dir, 3); err != nil {
		t.Fatal(err)
	}
	got := steps(t, dir)
	want := []string{"notes", "step-000000011", "step-000000050", "step-000000100", "step-1000000000"}
	if !slices.Equal(got, want) {
		t.Errorf("kept %v, want %v", got, want)
	}
	if err := Retain(dir, 0); err == nil {
		t.Error("Retain 0 was accepted")
	}
	if err := Retain(filepath.Join(dir, "absent"), 1); err != nil {
		t.Error(err)
	}
}

// A run that had to pass over the newest, and goes on from an older one, keeps its own.
func TestWhatWasPassedOverDoesNotCount(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []int{80, 90} {
		mustWrite(t, dir, step)
	}
	damaged := filepath.Join(mustWrite(t, dir, 100), oneFile(sample(100)))
	if err := os.Truncate(damaged, 10); err != nil {
		t.Fatal(err)
	}
	wantLatest(t, dir, 90)
	mustWrite(t, dir, 95)
	if err := openFolder(dir, osDisk{}).Retain(t.Context(), Retention{Keep: 1}, Try{run, 2, 95}, time.Now()); err != nil {
		t.Fatal(err)
	}
	if got, want := steps(t, dir), []string{stepName(95), stepName(100)}; !slices.Equal(got, want) {
		t.Errorf("kept %v, want %v", got, want)
	}
	wantLatest(t, dir, 95)
}

// Only checkpoints of the run are counted and removed where one is named; age keeps more.
func TestRetention(t *testing.T) {
	dir := t.TempDir()
	a := openFolder(dir, osDisk{})
	for step := range 6 {
		m := meta(step)
		if step%2 == 0 {
			m.Run = "other"
		}
		if _, err := Write(t.Context(), dir, m, sample(step)); err != nil {
			t.Fatal(err)
		}
	}
	retain := func(r Retention, now time.Time, want ...string) {
		t.Helper()
		if err := a.Retain(t.Context(), r, Try{Run: run, Generation: 2, Step: 5}, now); err != nil {
			t.Error(err)
		}
		if got := steps(t, dir); !slices.Equal(got, want) {
			t.Errorf("kept %v, want %v", got, want)
		}
	}
	all := []string{stepName(0), stepName(1), stepName(2), stepName(3), stepName(4), stepName(5)}
	now := time.Now()
	retain(Retention{Keep: 1, For: time.Minute}, now, all...)
	retain(Retention{Keep: 1, Run: run}, now, stepName(0), stepName(2), stepName(4), stepName(5))
	retain(Retention{Keep: 2, For: time.Minute}, now.Add(time.Hour), stepName(4), stepName(5))
}

// Files of tries that are over go with the next one that is published; those of a try that
// may still be completed, or of another run that may live, stay.
func TestOrphans(t *testing.T) {
	dir := t.TempDir()
	mustWrite(t, dir, 7)
	plant := func(name partName, step int) {
		if err := os.MkdirAll(filepath.Join(dir, stepName(step)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, objectName(step, name.String())), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	plant(partName{1, 2, run, 1, "0123456789ab"}, 9)     // an earlier generation's
	plant(partName{1, 2, run, 2, "0123456789ab"}, 6)     // an earlier step's
	plant(partName{1, 2, run, 1, "0123456789ab"}, 7)     // beside what is published
	plant(partName{2, 2, run, 2, "0123456789ab"}, 8)     // the next one's
	plant(partName{1, 2, "other", 1, "0123456789ab"}, 3) // somebody's
	dead := tempName(dir, partName{1, 2, run, 1, "0123456789ab"}.String())
	alive := tempName(dir, partName{1, 2, run, 2, "0123456789ab"}.String())
	for _, path := range []string{dead, alive} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, x := range []struct {
		now  time.Time
		want []string
	}{
		{time.Now(), []string{filepath.Base(alive), stepName(3), stepName(7), stepName(8)}},
		{time.Now().Add(2 * time.Hour), []string{stepName(7)}},
	} {
		if err := openFolder(dir, osDisk{}).Retain(t.Context(), Retention{Keep: 3}, Try{run, 2, 7}, x.now); err != nil {
			t.Fatal(err)
		}
		if got := steps(t, dir); !slices.Equal(got, x.want) {
			t.Errorf("left %v, want %v", got, x.want)
		}
	}
	if got := listing(t, filepath.Join(dir, stepName(7))); len(got) != 2 {
		t.Errorf("left %v", got)
	}
	wantLatest(t, dir, 7)
}

// Leftovers of the dead are swept, but not while a writer lives, and never anything that has
// another name.
func TestLeftovers(t *testing.T) {
	dir := t.TempDir()
	mustWrite(t, dir, 1)
	left := tempName(dir, manifestName)
	other := filepath.Join(dir, tempPrefix+"x")
	part := filepath.Join(dir, stepName(2), partName{1, 2, "other", 7, "0123456789ab"}.String())
	plant := func() {
		t.Helper()
		for _, path := range []string{left, part} {
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := os.Mkdir(other, 0o700); err != nil {
		t.Fatal(err)
	}
	is := func(want bool, after string) {
		t.Helper()
		for _, path := range []string{left, part} {
			if _, err := os.Lstat(path); (err == nil) != want {
				t.Errorf("after %s %s: %v", after, path, err)
			}
		}
		if _, err := os.Lstat(other); err != nil {
			t.Errorf("after %s: %v", after, err)
		}
	}
	plant()
	a := openFolder(dir, osDisk{})
	defer a.Close()
	a.Sweep(t.Context())
	is(false, "a sweep")
	wantLatest(t, dir, 1)
	plant()
	unlock := lockShared(dir)
	a.Sweep(t.Context())
	is(true, "a sweep beside a live writer")
	unlock()
	a.Sweep(t.Context())
	is(false, "the writer's end")
	// Whoever cannot read a manifest can't tell what it vouches for.
	if err := os.WriteFile(filepath.Join(dir, stepName(1), manifestName), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	a.Sweep(t.Context())
	if got := listing(t, filepath.Join(dir, stepName(1))); len(got) != 2 {
		t.Errorf("left %v", got)
	}
}

// Readers beside a writer that also removes what is old see whole checkpoints, never an
// older one than before, and nothing damaged.
func TestReadersBesideAWriter(t *testing.T) {
	testsize.Long(t)
	dir := t.TempDir()
	mustWrite(t, dir, 1)
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			seen := 0
			for {
				m, tensors, path, skipped, err := Latest(dir)
				skipped = slices.DeleteFunc(skipped, func(why error) bool { return strings.Contains(why.Error(), "not completed") })
				switch {
				case err != nil || len(skipped) > 0:
					t.Errorf("after step %d: skipped %v, %v", seen, skipped, err)
				case m.Step < seen:
					t.Errorf("step %d after step %d", m.Step, seen)
				case !same(tensors, sample(m.Step)):
					t.Errorf("%s is not of step %d", path, m.Step)
				}
				seen = m.Step
				select {
				case <-stop:
					return
				default:
				}
			}
		})
	}
	readers.Go(func() {
		a := openFolder(dir, osDisk{})
		for {
			all, err := a.List(t.Context(), true)
			if err != nil {
				t.Error(err)
			}
			for _, e := range all {
				if e.Damaged {
					t.Errorf("step %d is taken for damaged: %s", e.Step, e.Problem)
				}
			}
			select {
			case <-stop:
				return
			default:
			}
		}
	})
	for step := range 25 {
		mustWrite(t, dir, step+2)
		if err := Retain(dir, 1); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	readers.Wait()
}

// Writers of one step at the same time, as a fenced rank and its successor may be, leave
// one of the states whole.
func TestWritersOfOneStep(t *testing.T) {
	dir := t.TempDir()
	mustWrite(t, dir, 1)
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for range 10 {
				if _, err := Write(context.Background(), dir, meta(2), sample(2)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	wantLatest(t, dir, 2)
	if err := Retain(dir, 1); err != nil {
		t.Error(err)
	}
	if got := listing(t, dir); len(got) != 3 {
		t.Errorf("left behind: %v", got)
	}
}

// cancelAfterList is a store whose caller's context ends as soon as it has listed its objects.
type cancelAfterList struct {
	storage
	cancel func()
}

func (s cancelAfterList) list(ctx context.Context) ([]object, error) {
	defer s.cancel()
	return s.storage.list(ctx)
}

// A rank that is lost while rank 0 prunes cancels the pruning. Manifests that were not read must keep their files.
func TestCancelledRetainRemovesNothing(t *testing.T) {
	dir := t.TempDir()
	archive := openFolder(dir, osDisk{})
	saver := NewSaver(archive, Retention{Keep: 1})
	defer saver.Close(t.Context())
	sums, err := saver.SaveNow(t.Context(), try(7), shardOf(t, sample(7)))
	if err == nil {
		_, err = archive.Publish(t.Context(), meta(7), sums, always)
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	archive.store = cancelAfterList{archive.store, cancel}
	if err := saver.Retain(ctx, try(7)); !errors.Is(err, context.Canceled) {
		t.Errorf("Retain returned %v, want it cancelled", err)
	}
	if _, err := archive.Latest(t.Context(), ""); err != nil {
		t.Errorf("the checkpoint is lost: %v", err)
	}
}
