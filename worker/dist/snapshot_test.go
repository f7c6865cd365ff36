package dist

import (
	"context"
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
)

// runAlone runs a program as if it had been started without gorun.
func runAlone(t *testing.T, program func(*Job, int) []float64) (result []float64) {
	job := start(func(f func(context.Context) error) int {
		if err := f(t.Context()); err != nil {
			t.Error(err)
		}
		return 0
	}, func(int) { runtime.Goexit() })
	var main sync.WaitGroup
	main.Go(func() {
		result = program(job, 0)
		job.Close()
	})
	main.Wait()
	return result
}

func TestAloneEqualsOneRank(t *testing.T) {
	for _, program := range []func(*Job, int) []float64{usualAdam, slowCounter(5, 5)} {
		checkClose(t, runAlone(t, program), ranks(1, program).must(t), 0)
	}
}

func TestAloneCopiesNoWeightsInALoop(t *testing.T) {
	var hashes []uint32
	runAlone(t, func(job *Job, _ int) []float64 {
		return usual(job, G.Float64, adam(), func(*regression, Batch) {
			job.link.read(func(session) { hashes = append(hashes, job.snapshot.hashWeights()) })
		})
	})
	if n := len(slices.Compact(hashes)); n != 1 {
		t.Errorf("the snapshot had %d versions of the weights, want 1", n)
	}
}

func TestAloneSkipsOnlyTheNonFiniteStep(t *testing.T) {
	program := func(job *Job, _ int) []float64 {
		return usual(job, G.Float64, adam(), func(m *regression, b Batch) {
			if grad, _ := m.learnables[0].Grad(); b.Step == 10 {
				kernels.As[float64](vector(grad))[0] = math.NaN()
			}
		})
	}
	c := ranks(1, program)
	c.Guards.OnNaN = control.OnNaNSkip
	t.Setenv("GORUN_ON_NAN", control.OnNaNSkip)
	checkClose(t, runAlone(t, program), c.must(t), 0)
}
