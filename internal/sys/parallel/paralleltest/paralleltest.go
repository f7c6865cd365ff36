// Package paralleltest checks that a computation does not depend on the number of threads.
package paralleltest

import (
	"math"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// SameBits calls compute with 1, 2, 3 and 7 threads, and fails the test unless all results are bit-identical. The
// number of threads is a setting of the process, so the test must not run in parallel with others.
func SameBits(t testing.TB, name string, compute func() []float32) {
	t.Helper()
	defer parallel.SetThreads(parallel.SetThreads(1))
	want := slices.Clone(compute())
	for _, threads := range []int{2, 3, 7} {
		parallel.SetThreads(threads)
		for i, v := range compute() {
			if math.Float32bits(v) != math.Float32bits(want[i]) {
				t.Fatalf("%s: element %d is %v on %d threads and %v on one", name, i, v, threads, want[i])
			}
		}
	}
}
