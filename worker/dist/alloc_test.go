package dist

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/testsize"
	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
)

func TestSteadyStepAllocations(t *testing.T) {
	if testsize.Race {
		t.Skip("sync.Pool drops items under the race detector")
	}
	const warm, measured = 20, 400
	for _, n := range []int{1, 2} {
		t.Run(fmt.Sprint(n, " ranks"), func(t *testing.T) {
			var before, after runtime.MemStats
			ranks(n, func(job *Job, _ int) []float64 {
				m := newRegression(G.Float64, batch, 1, nil)
				m.backward(0, sample)
				s, model := job.Solver(adam(), m.learnables), G.NodesToValueGrads(m.learnables)
				for i, b := range job.Batches(n*(warm+measured+1), 1, 1) {
					switch i {
					case n * warm:
						runtime.ReadMemStats(&before)
					case n * (warm + measured):
						runtime.ReadMemStats(&after)
					}
					for _, w := range model { // the tape machine would allocate
						grad, _ := w.Grad()
						kernels.As[float64](vector(grad))[0] = b.Rand.Float64()
					}
					job.Loss(m.loss)
					_ = s.Step(model)
				}
				return nil
			}).must(t)
			// Round down like testing.AllocsPerRun, so that occasional allocations are not counted.
			if got := int(after.Mallocs-before.Mallocs) / measured; got > 0 {
				t.Errorf("a step allocates %d times", got)
			}
		})
	}
}
