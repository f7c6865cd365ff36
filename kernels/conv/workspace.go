package conv

import (
	"time"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/gemm"
)

// A Workspace holds scratch memory for convolutions and grows as needed. Reuse it across calls, but for only one
// convolution at a time. The zero value is ready to use.
type Workspace struct {
	// Filters, if not nil, caches the filters that Forward prepares. Those filters must then never change.
	Filters *Filters

	made   bool      // filter is already prepared
	filter []float32 // weights in the order in which tiles read them
	source []float32 // a part of the input, with its padding
	result []float32 // a part of the result, if it isn't written in place
	taps   []tap
	phases []phase
	table  []entry
	places []int32

	// Used by the Winograd algorithm.
	input, sums []float32 // matrices of the input, and of the result or its gradient
	product     gemm.Workspace

	sourceBytes int // overrides the constant, for tests
}

// outerWork returns the time estimate to pass to parallel.For for a loop of n items that contain parallel loops of
// their own. That is normally work. If there are too few items to keep all threads busy, it is 0, so that the outer
// loop runs on one thread and the threads divide the inner loops instead.
func outerWork(n int, work time.Duration) time.Duration {
	if n < 4*parallel.Threads() && n%parallel.Threads() != 0 {
		return 0
	}
	return work
}

// grow returns n uninitialized elements of *memory, which it reallocates only if it is too short.
func grow[T any](memory *[]T, n int) []T {
	if len(*memory) < n {
		*memory = make([]T, n)
	}
	return (*memory)[:n]
}
