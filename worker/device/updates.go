package device

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// update calls queue to enqueue an optimizer update. It passes queue the device locations of the gradient d and of
// the given host arrays' resident GPU buffers. Any error is stored, and returned by the next call that waits for
// the device.
func (g *GPU) update(queue func(d cuda.Gradient, at []cuda.Pointer) error, d optim.Gradient, arrays ...[]float32) {
	if g.failed != nil {
		return
	}
	leave, err := g.enter()
	if err != nil {
		g.failed = err
		return
	}
	defer leave()
	var at [3]cuda.Pointer
	for i, x := range arrays {
		if at[i], g.failed = g.held(x); g.failed != nil {
			return
		}
	}
	from, err := g.gradient(d)
	if err == nil {
		err = queue(from, at[:])
	}
	g.failed = err
}

// gradient returns the device location of the gradient d. A dense gradient is already on the GPU, in the mirror of
// its host array (see Hold). A sparse gradient is uploaded first.
func (g *GPU) gradient(d optim.Gradient) (cuda.Gradient, error) {
	if d.Width > 0 {
		return g.uploadSparse(d)
	}
	at, err := g.held(d.Data)
	return cuda.Gradient{At: at, N: len(d.Data)}, err
}

func (g *GPU) held(x []float32) (cuda.Pointer, error) {
	at, held := g.mirrors.of(x)
	if !held {
		return 0, fmt.Errorf("update of %d elements that are not held", len(x))
	}
	return at, nil
}

// Norm returns the L2 norm of the given arrays taken together, computed from their GPU mirrors (see Hold). It is
// finite if all elements are.
func (g *GPU) Norm(arrays ...[]float32) (float64, error) {
	leave, err := g.enter()
	if err != nil {
		return 0, err
	}
	defer leave()
	if err := g.compute.Fill(g.sum.at, 0, 2); err != nil {
		return 0, g.wrap(err)
	}
	for _, x := range arrays {
		at, held := g.mirrors.of(x)
		if !held {
			return 0, fmt.Errorf("norm of %d elements that are not held", len(x))
		}
		if err := cuda.AddSquares(g.compute, g.sum.at, at, len(x)); err != nil {
			return 0, g.wrap(err)
		}
	}
	sum := bytesOf(g.sum.host(0, 2))
	if err := g.compute.Download(sum, g.sum.at); err != nil {
		return 0, g.wrap(err)
	}
	if err := g.synchronize(); err != nil {
		return 0, err
	}
	return math.Sqrt(math.Float64frombits(binary.NativeEndian.Uint64(sum))), nil
}

// SGD enqueues an SGD update on the GPU. It is the equivalent of u.Update on the GPU mirrors of its arguments (see
// Hold).
func (g *GPU) SGD(u optim.SGD, p []float32, d optim.Gradient) {
	g.update(func(d cuda.Gradient, at []cuda.Pointer) error { return cuda.SGD(g.compute, u, at[0], d) }, d, p)
}

// Momentum enqueues an update of SGD with momentum on the GPU. It is the equivalent of u.Update on the GPU mirrors
// of its arguments (see Hold).
func (g *GPU) Momentum(u optim.Momentum, p []float32, d optim.Gradient, m []float32) {
	g.update(func(d cuda.Gradient, at []cuda.Pointer) error { return cuda.Momentum(g.compute, u, at[0], d, at[1]) }, d, p, m)
}

// Adam enqueues an Adam update on the GPU. It is the equivalent of u.Update on the GPU mirrors of its arguments
// (see Hold).
func (g *GPU) Adam(u optim.Adam, p []float32, d optim.Gradient, m, v []float32) {
	g.update(func(d cuda.Gradient, at []cuda.Pointer) error { return cuda.Adam(g.compute, u, at[0], d, at[1], at[2]) }, d, p, m, v)
}

// Adaptive enqueues an RMSProp or AdaGrad update on the GPU. It is the equivalent of u.Update on the GPU mirrors of
// its arguments (see Hold).
func (g *GPU) Adaptive(u optim.Adaptive, p []float32, d optim.Gradient, v []float32) {
	g.update(func(d cuda.Gradient, at []cuda.Pointer) error { return cuda.Adaptive(g.compute, u, at[0], d, at[1]) }, d, p, v)
}

// LAMB enqueues a LAMB update on the GPU. It is the equivalent of optim.Processor.LAMB on the GPU mirrors of its
// arguments (see Hold).
func (g *GPU) LAMB(u optim.Direction, rate float32, p, d, m, v []float32) {
	g.update(func(d cuda.Gradient, at []cuda.Pointer) error {
		return cuda.LAMB(g.compute, u, rate, at[0], d.At, at[1], at[2], d.N)
	}, optim.Gradient{Data: d}, p, m, v)
}

// LARS enqueues a LARS update on the GPU. It is the equivalent of optim.Processor.LARS on the GPU mirrors of its
// arguments (see Hold).
func (g *GPU) LARS(u optim.Momentum, trust float32, p, d, m []float32) {
	g.update(func(d cuda.Gradient, at []cuda.Pointer) error {
		return cuda.LARS(g.compute, u, trust, at[0], d.At, at[1], d.N)
	}, optim.Gradient{Data: d}, p, m)
}
