package model_test

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

const (
	// exactTolerance allows for a different order of float32 sums.
	exactTolerance = 1e-5
	// lossyTolerance applies to losses, norms and scores if a feature rounds to fewer bits. The error is about 0.001
	// with bfloat16, and 0.02 with Block8.
	lossyTolerance = 0.05
	// lossyDrift then bounds the error of each tensor, as a fraction of the distance that training moved the tensor.
	// Rounding causes up to 0.03. Doubling the gradient of a tensor causes about 0.2, and dropping it 1.
	lossyDrift = 0.08
)

// runAndCompare runs the jobs in order, each resuming from the checkpoint of the previous one. Every job must have
// the results of one undisturbed rank.
func runAndCompare(t *testing.T, jobs ...featureJob) {
	t.Helper()
	dir := ""
	if len(jobs) > 1 {
		dir = t.TempDir()
	}
	first := 1
	for _, j := range jobs {
		j.features.skipIfUnavailable(t)
		want := referenceFor(t, j)
		var got *featureRun
		var err error
		synctest.Test(t, func(*testing.T) { got, err = j.run(dir) })
		if err == nil {
			err = cmp.Or(got.checkSteps(first), got.checkValues(want, first), got.checkWeights(want), got.checkOutput())
		}
		if err != nil {
			t.Fatalf("%v: %v\nthe job's output:\n%s", j, err, strings.Join(got.job.Said(), "\n"))
		}
		first = j.epochs*stepsPerEpoch + 1
	}
}

// referenceRuns caches the runs on one rank. It maps a featureJob to a func() (*featureRun, error).
var referenceRuns sync.Map

// referenceFor returns an undisturbed run on one rank that must have the same results as j.
func referenceFor(t *testing.T, j featureJob) *featureRun {
	t.Helper()
	alone := featureJob{features: j.features.reference(), ranks: 1, epochs: j.epochs, evaluateFirst: j.evaluateFirst, evaluateSteps: j.evaluateFirst}
	run, _ := referenceRuns.LoadOrStore(alone, sync.OnceValues(func() (*featureRun, error) {
		r, err := alone.run("")
		return r, cmp.Or(err, r.checkReference())
	}))
	r, err := run.(func() (*featureRun, error))()
	if err != nil {
		t.Fatalf("the reference, %v: %v", alone, err)
	}
	return r
}

// checkReference returns an error if the run doesn't exercise gradient clipping or KeepBest.
func (r *featureRun) checkReference() error {
	last := r.epochs * stepsPerEpoch
	for step := 1; step <= last; step++ {
		if norms := r.values[measurement{gradientNorm, step}]; len(norms) == 0 || !(norms[0] > featureClipNorm) {
			return fmt.Errorf("step %d has the gradient norm %v, which is not clipped", step, norms)
		}
	}
	best, latest := r.values[measurement{bestLoss, last}], r.values[measurement{validationLoss, last}]
	if r.features.has("KeepBest") && slices.Equal(best, latest) {
		return fmt.Errorf("the last validation, %v, is the best one", latest)
	}
	return nil
}

// checkSteps returns an error unless the job applied each step from first on exactly once, and the kill and the
// resize each began a generation at the right step.
func (r *featureRun) checkSteps(first int) error {
	applied := map[int]appliedStep{}
	for _, a := range r.applied {
		if r.kill != noKill && a.generation == 1 && a.rank == r.victim {
			continue // a step that only the victim applied is repeated
		}
		if earlier, ok := applied[a.step]; ok && earlier.generation != a.generation {
			return fmt.Errorf("step %d was applied in generations %d and %d", a.step, earlier.generation, a.generation)
		}
		if a.step < first {
			return fmt.Errorf("step %d was applied again, although the checkpoint has %d steps", a.step, first-1)
		}
		applied[a.step] = a
	}
	if r.kill != noKill && !r.killed {
		return fmt.Errorf("rank %d was never killed", r.victim)
	}
	for step := first; step <= r.epochs*stepsPerEpoch; step++ {
		if r.nearKill(step) {
			continue
		}
		generation, size := uint64(1), r.ranks
		if r.kill != noKill && step > killStep {
			generation++
		}
		if r.resize != 0 && step > resizeStep {
			generation++
			size = r.resize
		}
		if a := applied[step]; a.generation != generation || a.size != size {
			return fmt.Errorf("step %d was applied by %d ranks in generation %d, want %d ranks in generation %d", step, a.size, a.generation, size, generation)
		}
	}
	return nil
}

// nearKill reports whether some rank may have been working on the step when the victim was killed. Such a step is
// completed before, during or after the recovery.
func (r *featureRun) nearKill(step int) bool {
	return r.kill != noKill && step >= killStep-1 && step <= killStep
}

// checkValues compares every value that any rank saw with the reference, and checks that none is missing.
func (r *featureRun) checkValues(want *featureRun, first int) error {
	tolerance := exactTolerance
	if r.features.lossy() {
		tolerance = lossyTolerance
	}
	byStep := func(a, b measurement) int { return cmp.Or(cmp.Compare(a.step, b.step), cmp.Compare(a.what, b.what)) }
	for _, m := range slices.SortedFunc(maps.Keys(r.values), byStep) {
		for _, got := range r.values[m] {
			if len(want.values[m]) == 0 || !approx.Close(got, want.values[m][0], tolerance) {
				return fmt.Errorf("%s at step %d is %v, want %v", m.what, m.step, r.values[m], want.values[m])
			}
		}
	}
	for _, m := range slices.SortedFunc(maps.Keys(want.values), byStep) {
		optional := m.step < first || m.what == currentScore || m.what == gradientNorm && r.nearKill(m.step)
		if !optional && len(r.values[m]) == 0 {
			return fmt.Errorf("%s at step %d is missing", m.what, m.step)
		}
	}
	return nil
}

// checkWeights compares all elements of the final weights with the reference.
func (r *featureRun) checkWeights(want *featureRun) error {
	names := slices.Sorted(maps.Keys(want.weights))
	if got := slices.Sorted(maps.Keys(r.weights)); len(got) == 0 || !slices.Equal(got, names) {
		return fmt.Errorf("the trained tensors are %v, want %v", got, names)
	}
	if r.features.lossy() {
		return r.checkDrift(want)
	}
	for _, name := range names {
		if diff := approx.MaxDiff(r.weights[name], want.weights[name]); diff > exactTolerance {
			return fmt.Errorf("%s differs by %.3g:\n got %v\nwant %v", name, diff, r.weights[name], want.weights[name])
		}
	}
	return nil
}

// checkDrift compares the final weights with the reference within lossyDrift.
func (r *featureRun) checkDrift(want *featureRun) error {
	net, err := want.features.config().net()
	if err != nil {
		return err
	}
	initial, err := initialWeightsOf(net)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(want.weights)) {
		if len(initial.values[name]) != len(want.weights[name]) {
			return fmt.Errorf("%s has no initial values", name)
		}
		off, moved := euclideanDistance(r.weights[name], want.weights[name]), euclideanDistance(initial.values[name], want.weights[name])
		if !(off <= lossyDrift*moved) {
			return fmt.Errorf("%s is off by %.3g, and training moved it by %.3g", name, off, moved)
		}
	}
	return nil
}

func euclideanDistance(a, b []float32) float64 {
	if len(a) != len(b) {
		return math.Inf(1)
	}
	var sum float64
	for i := range a {
		sum += math.Pow(float64(a[i]-b[i]), 2)
	}
	return math.Sqrt(sum)
}

// checkOutput returns an error if the job printed a warning. A job warns if it rolls back, and if it repairs ranks
// that have diverged, which would otherwise hide a wrong update.
func (r *featureRun) checkOutput() error {
	for _, line := range r.job.Said() {
		if strings.HasPrefix(line, "warning") {
			return fmt.Errorf("unexpected %s", line)
		}
	}
	return nil
}
