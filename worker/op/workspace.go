package op

import (
	"github.com/gorun-ml/gorun/kernels/conv"
	"github.com/gorun-ml/gorun/kernels/gemm"
)

// A Workspace is scratch memory that an operator may use while it runs. All operators of a program share one. It
// grows to the largest size requested and never shrinks.
type Workspace struct {
	Product     gemm.Workspace
	Convolution conv.Workspace
	floats      []float32
	doubles     []float64
}

// Floats returns n uninitialized floats. The next call to Floats reuses the same memory.
func (w *Workspace) Floats(n int) []float32 {
	if len(w.floats) < n {
		w.floats = make([]float32, n)
	}
	return w.floats[:n]
}

// Doubles returns n uninitialized float64 values, for accumulating long sums. The next call to Doubles reuses the
// same memory.
func (w *Workspace) Doubles(n int) []float64 {
	if len(w.doubles) < n {
		w.doubles = make([]float64, n)
	}
	return w.doubles[:n]
}
