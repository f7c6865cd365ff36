package checkpoint

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// of publishes a checkpoint that a job of a run has written, and returns the archive's list.
func of(t *testing.T, a *Archive, job, run, lineage string, step int) {
	t.Helper()
	m := ranked(step, 2)
	m.Job, m.Run, m.Lineage = job, run, lineage
	publish(t, a, m, sample(step), maxFileBytes)
	for last := created(time.Now()); !created(time.Now()).After(last); { // so that the next one is later
	}
}

// archives are a folder and a bucket.
func archives(t *testing.T) map[string]*Archive {
	folder := openFolder(t.TempDir(), osDisk{})
	t.Cleanup(folder.Close)
	bucket, _ := openBucket(t)
	return map[string]*Archive{"folder": folder, "bucket": bucket}
}

// Of several runs in one place, the one that has published last counts, not the highest step.
func TestTheLatestRunCounts(t *testing.T) {
	for where, a := range archives(t) {
		t.Run(where, func(t *testing.T) {
			ctx := t.Context()
			of(t, a, "old1", "aaaa", "", 700)
			of(t, a, "old1", "aaaa", "", 785)
			of(t, a, "new1", "bbbb", "", 300)
			of(t, a, "new2", "cccc", "bbbb", 314) // new1 resumed
			for _, c := range []struct {
				name string
				step int
			}{{"", 314}, {"aaaa", 785}, {"bbbb", 314}, {"cccc", 314}, {"old1", 785}, {"new1", 314}, {"new2", 314}} {
				run := c.name
				if run != "" {
					var err error
					if run, err = a.Find(ctx, run); err != nil {
						t.Fatal(err)
					}
				}
				if f, err := a.Latest(ctx, run); err != nil || f.Meta.Step != c.step || len(f.Skipped) > 0 {
					t.Errorf("run %q: step %d, skipped %v, %v; want step %d", c.name, f.Meta.Step, f.Skipped, err, c.step)
				}
			}
			if _, err := a.Find(ctx, "dddd"); !errors.Is(err, ErrNoRun) {
				t.Errorf("%v, want ErrNoRun", err)
			}
			all, err := a.List(ctx, true)
			if err != nil {
				t.Fatal(err)
			}
			var got []Entry
			for _, e := range all {
				got = append(got, Entry{Step: e.Step, Run: e.Run, Job: e.Job, Problem: e.Problem})
			}
			want := []Entry{{Step: 314, Run: "bbbb", Job: "new2"}, {Step: 300, Run: "bbbb", Job: "new1"}, {Step: 785, Run: "aaaa", Job: "old1"}, {Step: 700, Run: "aaaa", Job: "old1"}}
			if !slices.Equal(got, want) {
				t.Errorf("list %+v, want %+v", got, want)
			}
			// What is kept is counted for the run and those that resumed it.
			if err := a.Retain(ctx, Retention{Keep: 1, Run: "bbbb"}, Try{"cccc", 2, 314}, time.Now()); err != nil {
				t.Fatal(err)
			}
			if all, err = a.List(ctx, true); err != nil || len(all) != 3 || all[0].Step != 314 || all[1].Step != 785 || all[2].Step != 700 {
				t.Errorf("kept %+v, %v", all, err)
			}
			if !a.Shared(ctx, "bbbb") {
				t.Error("other runs are not seen")
			}
		})
	}
}

// Two runs that come to the same step both keep it.
func TestTwoRunsPublishOneStep(t *testing.T) {
	for where, a := range archives(t) {
		t.Run(where, func(t *testing.T) {
			ctx := t.Context()
			steps := func(want ...string) {
				t.Helper()
				all, err := a.List(ctx, true)
				var got []string
				for _, e := range all {
					got = append(got, e.Run)
					if e.Problem != "" || e.Step != 5 {
						t.Errorf("%+v", e)
					}
				}
				if err != nil || !slices.Equal(got, want) {
					t.Errorf("runs %v, want %v; %v", got, want, err)
				}
			}
			of(t, a, "old1", "aaaa", "", 5)
			of(t, a, "new1", "bbbb", "", 5)
			steps("bbbb", "aaaa")
			of(t, a, "old2", "cccc", "aaaa", 5) // the first is resumed, and comes there again
			steps("aaaa", "bbbb")
			for _, run := range []string{"aaaa", "bbbb"} {
				f, err := a.Latest(ctx, run)
				if err != nil || f.Meta.Step != 5 || !same(named(f.Tensors), named(sample(5))) {
					t.Errorf("run %s: %+v, %v", run, f.Meta, err)
				}
			}
			a.Sweep(ctx)
			if err := a.Retain(ctx, Retention{Keep: 1, Run: "aaaa"}, Try{"cccc", 2, 5}, time.Now().Add(2*abandoned)); err != nil {
				t.Fatal(err)
			}
			steps("aaaa", "bbbb")
			of(t, a, "old2", "cccc", "aaaa", 6)
			if err := a.Retain(ctx, Retention{Keep: 1, Run: "aaaa"}, Try{"cccc", 2, 6}, time.Now().Add(2*abandoned)); err != nil {
				t.Fatal(err)
			}
			if f, err := a.Latest(ctx, "bbbb"); err != nil || f.Meta.Step != 5 {
				t.Errorf("the other run's is gone: %v", err)
			}
			if m, _, err := a.Read(ctx, 5); err != nil || m.Run != "bbbb" {
				t.Errorf("step 5 is of run %q, %v", m.Run, err)
			}
		})
	}
}

// Another run's checkpoint takes no part, even where those of the latest can't be used.
func TestNoOtherRunIsContinuedUnasked(t *testing.T) {
	dir := t.TempDir()
	a := openFolder(dir, osDisk{})
	defer a.Close()
	of(t, a, "old1", "aaaa", "", 785)
	of(t, a, "new1", "bbbb", "", 300)
	m, err := a.manifest(t.Context(), 300)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(filepath.Join(dir, objectName(300, m.Files[0].Name)), 3); err != nil {
		t.Fatal(err)
	}
	if f, err := a.Latest(t.Context(), ""); !errors.Is(err, ErrDamaged) {
		t.Errorf("step %d, %v: want ErrDamaged", f.Meta.Step, err)
	}
}

// Checkpoints that commit 79a118c wrote are whole, and each job is a run of its own.
func TestReleasedCheckpoint(t *testing.T) {
	a := openFolder("testdata/79a118c", osDisk{})
	all, err := a.List(t.Context(), true)
	if err != nil || len(all) != 1 || all[0].Problem != "" || all[0].Run != "96bf42f0af06" || all[0].Job != "18a2" {
		t.Fatalf("%+v, %v", all, err)
	}
	for _, name := range []string{"96bf42f0af06", "18a2"} {
		if run, err := a.Find(t.Context(), name); err != nil || run != "96bf42f0af06" {
			t.Errorf("%s is run %s, %v", name, run, err)
		}
	}
	f, err := a.Latest(t.Context(), "")
	if err != nil || f.Meta.Step != 938 || f.Meta.Extra["batch"] != "64" || len(f.Tensors) == 0 {
		t.Errorf("%+v, %v", f.Meta, err)
	}
}
