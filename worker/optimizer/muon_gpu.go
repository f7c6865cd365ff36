package optimizer

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// gpu returns the GPU that the optimizer runs on, or nil.
func (o *muonMatrices) gpu() *device.GPU {
	gpu, _ := o.unit.(*device.GPU)
	return gpu
}

func (o *muonMatrices) Scratch() [][]float32 {
	if o.gpuScratch == nil {
		largest := 0
		for _, i := range o.hidden.indices {
			m := o.matrices[i]
			n := min(m.Rows, m.Cols)
			largest = max(largest, 2*n*n+m.Rows*m.Cols)
		}
		o.gpuScratch = make([]float32, largest)
	}
	return append(slices.Clone(o.directions), o.gpuScratch)
}

func (o *muonMatrices) Launch(param int, factor float64, grad []float32) error {
	gpu, direction := o.gpu(), o.Direction(param)
	stream, address := gpuhandle.Open(gpu)
	var at [3]cuda.Pointer
	for i, array := range [...][]float32{direction, o.moments[0][o.slots[param]], o.gpuScratch} {
		var held bool
		if at[i], held = address(array); !held {
			return fmt.Errorf("%s: its memory is not on the GPU: an optimizer that wraps it must embed it", muonName)
		}
	}
	x, momentum, scratch := at[0], at[1], at[2]
	if err := gpuhandle.Do(gpu, func() error { return stream.Copy(x, momentum, len(direction)) }); err != nil {
		return err
	}
	gpu.SGD(toward(factor, o.gradientShare()), direction, optim.Gradient{Data: grad})
	norm, err := gpu.Norm(direction)
	if err != nil {
		return err
	}
	return gpuhandle.Do(gpu, func() error {
		err := cuda.Scale(stream, x, x, float32(1/max(norm, o.Epsilon)), len(direction))
		for step := 0; step < o.Steps && err == nil; step++ {
			err = launchNewtonSchulz(stream, o.matrices[param], o.Coefficients, x, scratch)
		}
		return err
	})
}

// launchNewtonSchulz enqueues one iteration on the matrix x: X = a·X + (b·R + c·R²)·X, where R = X·Xᵀ. Unlike
// newtonSchulz, it computes R from X in every iteration, which keeps it stable when tensor cores round the operands.
func launchNewtonSchulz(s *cuda.Stream, m *tensor.Matrix, abc [3]float64, x, scratch cuda.Pointer) error {
	n, tall := min(m.Rows, m.Cols), m.Rows > m.Cols // the iteration applies to the transpose of a tall matrix
	a, b, c := float32(abc[0]), float32(abc[1]), float32(abc[2])
	r, z, old := scratch, scratch.At(n*n), scratch.At(2*n*n)
	gram := cuda.Product{M: n, N: n, K: max(m.Rows, m.Cols), TransA: tall, TransB: !tall, Alpha: 1, A: x, LDA: m.Cols, B: x, LDB: m.Cols, C: r, LDC: n}
	square := cuda.Product{M: n, N: n, K: n, Alpha: c, Beta: b, A: r, LDA: n, B: r, LDB: n, C: z, LDC: n}
	update := cuda.Product{M: m.Rows, N: m.Cols, K: n, Alpha: 1, Beta: a, A: z, LDA: n, B: old, LDB: m.Cols, C: x, LDC: m.Cols}
	if tall {
		update.A, update.LDA, update.B, update.LDB = old, m.Cols, z, n
	}
	return cmp.Or(cuda.Multiply(s, gram), s.Copy(z, r, n*n), cuda.Multiply(s, square), s.Copy(old, x, m.Rows*m.Cols), cuda.Multiply(s, update))
}
