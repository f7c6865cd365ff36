package dist

import (
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/control/currentjob"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker/graph"
	G "gorgonia.org/gorgonia"
)

// exporting returns a job of one rank that runs program. Its function train runs an epoch of 6 steps. Its function
// save exports the model from another goroutine, and appends the provenance of a new version to saved.
func exporting(t *testing.T, saved *[]map[string]string, program func(job *Job, train, save func())) *cluster {
	t.Cleanup(func() { currentjob.Register(nil) })
	dir := filepath.Join(t.TempDir(), "model")
	return ranks(1, func(job *Job, _ int) []float64 {
		currentjob.Register(job.exportStatus)
		var net export.Source
		m := newRegression(G.Float64, batch, 1, func(m *regression, h *G.Node) *G.Node {
			net = graph.Between(G.Nodes{m.x}, G.Nodes{h})
			return h
		})
		s := job.Solver(adam(), m.learnables)
		train := func() {
			for _, b := range job.Batches(samples, batch, 1) {
				m.backward(b.Start, sample)
				m.step(s)
			}
		}
		program(job, train, func() {
			var saver sync.WaitGroup
			defer saver.Wait()
			saver.Go(func() {
				version, err := export.Save(dir, export.Trained{Net: net})
				if version > 0 {
					var p map[string]string
					p, err = bundle.Provenance(dir, version)
					*saved = append(*saved, p)
				}
				if err != nil {
					t.Error(err)
				}
			})
		})
		return m.weights()
	})
}

func saveEveryEpoch(_ *Job, train, save func()) {
	for range 3 {
		train()
		save()
	}
}

func TestExportRecordsRunAndSkipsReplayedCode(t *testing.T) {
	var saved []map[string]string
	first, rest := exporting(t, &saved, saveEveryEpoch), exporting(t, &saved, saveEveryEpoch)
	first.Guards.MaxSteps = 14
	first.Saves = control.Checkpointing{Dir: t.TempDir(), Resume: true}
	rest.Saves = first.Saves
	_, _ = first.run() // stops in the third epoch
	rest.must(t)
	var steps []string
	for _, p := range saved {
		steps = append(steps, p["steps"])
		if p["job"] == "" || p["run"] == "" {
			t.Errorf("the provenance is %v, want a job and a run", p)
		}
	}
	if want := []string{"6", "12", "18"}; !slices.Equal(steps, want) {
		t.Errorf("the versions have %q steps, want %q", steps, want)
	}
}

func TestExportPublishesNothingInBenchmark(t *testing.T) {
	var saved []map[string]string
	c := exporting(t, &saved, saveEveryEpoch)
	c.Guards.Benchmark = true
	_, _ = c.run() // a benchmark may be stopped inside a loop
	if len(saved) > 0 || len(c.reports) <= 6 {
		t.Errorf("%d versions after %d steps, want none after more than an epoch", len(saved), len(c.reports))
	}
}

func TestExportBeforeJoiningAndAfterClose(t *testing.T) {
	var saved []map[string]string
	exporting(t, &saved, func(job *Job, train, save func()) {
		save()
		train()
		job.Close()
		save()
	}).must(t)
	if len(saved) != 2 || saved[1]["steps"] != "6" {
		t.Errorf("got the versions %v, want two, the second after 6 steps", saved)
	}
}
