package checkpoint

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/formats/manifestnote"
)

// testJob writes checkpoints as rank 0 of one job does.
type testJob struct {
	t            *testing.T
	a            *Archive
	run, lineage string
}

// startJob opens the place of shared once more. With resume, the job continues the latest run.
func startJob(t *testing.T, shared *Archive, run string, resume bool) *testJob {
	t.Helper()
	j := &testJob{t: t, a: openFolder(shared.address, osDisk{}), run: run, lineage: run}
	if b, ok := shared.store.(bucket); ok {
		j.a = &Archive{store: bucket{b.Bucket, new(bucketClaim)}, address: shared.address}
	}
	j.a.ofJob = true
	t.Cleanup(j.a.Close)
	if resume {
		f, err := j.a.Latest(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		j.a.Resume(t.Context(), f, run)
		if j.lineage = f.Meta.Lineage; j.lineage == "" {
			j.lineage = f.Meta.Run
		}
	}
	return j
}

// save publishes checkpoints, and keeps the newest two.
func (j *testJob) save(steps ...int) {
	j.t.Helper()
	for _, step := range steps {
		m := ranked(step, 1)
		m.Run, m.Lineage = j.run, j.lineage
		publish(j.t, j.a, m, sample(step), maxFileBytes)
		if err := j.a.Retain(j.t.Context(), Retention{Keep: 2, Run: j.lineage}, Try{j.run, m.Generation, step}, time.Now()); err != nil {
			j.t.Fatal(err)
		}
	}
}

// wantSteps checks which checkpoints each job has in the archive.
func wantSteps(t *testing.T, a *Archive, want map[string][]int) {
	t.Helper()
	found, _, err := a.candidates(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got := map[string][]int{}
	for _, p := range a.published(t.Context(), found) {
		if _, _, err := a.load(t.Context(), p); p.file != "" && err == nil {
			got[p.manifest.Run] = append(got[p.manifest.Run], p.step)
		}
	}
	if !maps.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the jobs have the checkpoints %v, want %v", got, want)
	}
}

// wantResumes checks that the run which the job reports leads to its own newest checkpoint.
func (j *testJob) wantResumes(step int) {
	j.t.Helper()
	run, err := j.a.Find(j.t.Context(), j.a.Lineage())
	if err != nil {
		j.t.Fatal(err)
	}
	for _, run := range []string{run, WrittenBy(j.run)} {
		if f, err := j.a.Latest(j.t.Context(), run); err != nil || f.Meta.Run != j.run || f.Meta.Step != step {
			j.t.Errorf("%s leads to step %d of %s, %v; want step %d of %s", run, f.Meta.Step, f.Meta.Run, err, step, j.run)
		}
	}
}

func TestTwoJobsResumeOneRun(t *testing.T) {
	for where, a := range archives(t) {
		t.Run(where, func(t *testing.T) {
			first := startJob(t, a, "aaaa", false)
			first.save(10, 20)
			first.a.Close()
			fast, slow := startJob(t, a, "bbbb", true), startJob(t, a, "cccc", true)
			fast.save(30, 40, 50)
			wantSteps(t, a, map[string][]int{"aaaa": {20, 10}, "bbbb": {50, 40}}) // the slow job would restart from 20
			slow.save(40)
			slow.a.Close()
			fast.save(60, 70, 80)
			wantSteps(t, a, map[string][]int{"bbbb": {80, 70}, "cccc": {40}})
			fast.wantResumes(80)
			slow.wantResumes(40)
		})
	}
}

func TestJobResumesARunThatIsStillRunning(t *testing.T) {
	for where, a := range archives(t) {
		t.Run(where, func(t *testing.T) {
			first := startJob(t, a, "aaaa", false)
			first.save(10, 20)
			second := startJob(t, a, "bbbb", true)
			second.save(30, 40, 50)
			wantSteps(t, a, map[string][]int{"aaaa": {20, 10}, "bbbb": {50, 40}})
			first.save(25)
			first.wantResumes(25)
			second.wantResumes(50)
			first.save(60, 70, 80)
			wantSteps(t, a, map[string][]int{"aaaa": {80, 70}, "bbbb": {50, 40}})
			second.wantResumes(50)
		})
	}
}

func TestJobPrunesTheEndedJobThatItResumed(t *testing.T) {
	for where, a := range archives(t) {
		t.Run(where, func(t *testing.T) {
			first := startJob(t, a, "aaaa", false)
			first.save(10, 20)
			first.a.Close()
			second := startJob(t, a, "bbbb", true)
			second.save(30, 40)
			wantSteps(t, a, map[string][]int{"bbbb": {40, 30}})
			if got := second.a.Lineage(); got != "aaaa" {
				t.Errorf("the run is %q, want aaaa", got)
			}
		})
	}
}

// Pruning a step leaves the files that another job is about to publish there, and those of the user.
func TestPruningLeavesForeignFiles(t *testing.T) {
	a := openFolder(t.TempDir(), osDisk{})
	j := startJob(t, a, "aaaa", false)
	j.save(10)
	var paths []string
	for _, name := range []string{objectName(7, modelName), objectName(10, modelName), objectName(10, partName{1, 1, "bbbb", 1, "0123456789ab"}.String())} {
		path := filepath.Join(a.address, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		paths = append(paths, path)
	}
	wantFiles := func(paths []string) {
		t.Helper()
		for _, path := range paths {
			if _, err := os.Stat(path); err != nil {
				t.Error(err)
			}
		}
	}
	j.save(20, 30)
	wantFiles(paths)
	j.a.Close()
	a.Sweep(t.Context())
	if err := a.Retain(t.Context(), Retention{Keep: 2}, Try{"aaaa", 1, 30}, time.Now().Add(2*abandoned)); err != nil {
		t.Fatal(err)
	}
	wantFiles(paths[:2])
}

func TestLatestRunWhenTheClockGoesBack(t *testing.T) {
	a := openFolder(t.TempDir(), osDisk{})
	startJob(t, a, "aaaa", false).save(90)
	m, err := a.manifest(t.Context(), 90)
	if err != nil {
		t.Fatal(err)
	}
	m.Created = m.Created.Add(time.Hour)
	text, err := encodeManifest(m)
	if err == nil {
		err = os.WriteFile(filepath.Join(a.path(90), manifestName), text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, run := range []string{"bbbb", "cccc"} {
		startJob(t, a, run, false).save(10)
		if f, err := a.Latest(t.Context(), ""); err != nil || f.Meta.Run != run || f.Meta.Extra[orderKey] != "" {
			t.Errorf("the latest checkpoint is %+v, %v; want one of run %s", f.Meta, err, run)
		}
	}
}

func TestTornManifestOfAnotherRunIsReported(t *testing.T) {
	a := openFolder(t.TempDir(), osDisk{})
	startJob(t, a, "aaaa", false).save(200)
	startJob(t, a, "bbbb", false).save(400)
	if err := os.Truncate(filepath.Join(a.path(400), manifestName), 100); err != nil {
		t.Fatal(err)
	}
	for run, skipped := range map[string]int{"": 1, "aaaa": 1, WrittenBy("aaaa"): 0} {
		f, err := a.Latest(t.Context(), run)
		if err != nil || f.Meta.Step != 200 || len(f.Skipped) != skipped || skipped > 0 && !strings.Contains(f.Skipped[0].Error(), stepName(400)) {
			t.Errorf("run %q: step %d, skipped %v, %v; want step 200, and %d skipped", run, f.Meta.Step, f.Skipped, err, skipped)
		}
	}
}

func TestArrayTasksPublishOneStepAtOnce(t *testing.T) {
	for where, a := range archives(t) {
		t.Run(where, func(t *testing.T) {
			var all, arrived sync.WaitGroup
			arrived.Add(2)
			for _, run := range []string{"aaaa", "bbbb"} {
				j, arrive := startJob(t, a, run, false), sync.OnceFunc(arrived.Done)
				all.Go(func() {
					defer arrive()
					err := j.saveAs(2, 10, map[string]string{manifestnote.ArrayTask: run}, func(context.Context) error {
						arrive()
						arrived.Wait()
						return nil
					})
					if err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			wantSteps(t, a, map[string][]int{"aaaa": {10}, "bbbb": {10}})
		})
	}
}
