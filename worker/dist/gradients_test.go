package dist

import (
	"slices"
	"testing"
)

// slowCounter trains one counter in every step, and applies the gradients of a second one only in the last step. It
// returns the second counter's first n weights.
func slowCounter(weights, n int) func(*Job, int) []float64 {
	return func(job *Job, _ int) []float64 {
		fast, slow := newCounter(job, n), newCounter(job, weights)
		for i := range job.Batches(n, 1, 1) {
			fast.backward(i)
			slow.backward(i)
			fast.step()
		}
		for range job.Batches(job.Size(), 1, 1) {
			slow.step()
		}
		return flatten(slow.w.Value())[:n]
	}
}

func TestUnappliedGradientsCountEachSampleOnce(t *testing.T) {
	for _, weights := range []int{5, maxGatheredBytes / 8} {
		checkClose(t, ranks(2, slowCounter(weights, 5)).must(t), slices.Repeat([]float64{0.5}, 5), 0)
	}
}

func TestUnappliedGradientsResumeOnOtherRanks(t *testing.T) {
	program := slowCounter(6, 6)
	checkClose(t, resumeAfter(t, 1, ranks(2, program), ranks(4, program)).must(t), []float64{0.5, 0.5, 0.25, 0.25, 0.25, 0.25}, 0)
}

func TestLibraryStepKeepsAnotherSolversGradients(t *testing.T) {
	got := ranks(2, func(job *Job, _ int) []float64 {
		first, second := newCounter(job, 2), newCounter(job, 2)
		first.backward(job.Rank())
		second.backward(job.Rank())
		first.step()
		second.step()
		return flatten(second.w.Value())
	}).must(t)
	checkClose(t, got, []float64{0.5, 0.5}, 0)
}
