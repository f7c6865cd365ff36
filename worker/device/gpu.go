// Package device (implementation detail) trains on CUDA GPUs. It runs compiled programs and optimizer updates on memory
// that stays resident on the GPU between steps. Start with [Open].
//
// Callers identify device memory by host arrays. [GPU.Hold] gives an array a mirror, a resident device buffer that
// programs and optimizer updates use instead of the array. Data moves between an array and its mirror only on
// request. Arrays without a mirror are copied for each run.
package device

import (
	"errors"
	"fmt"
	"runtime"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels/cuda"
)

// A GPU is an open CUDA device. It implements program.Device and optim.Unit. It is not safe for concurrent use.
type GPU struct {
	handle
	device  *cuda.Device
	compute *cuda.Stream // runs all kernels
	down    *cuda.Stream // downloads gradients, overlapping with compute
	up      *cuda.Stream // uploads reduced gradients
	arrived *cuda.Event  // marks the latest upload on the up stream
	sum     block        // holds one float64
	rows    rows
	mirrors mirrors
	peers   peers
	steps   []*step // that are loaded
	factor  float32 // scale applied to gradients before they are compressed
	version int     // incremented whenever the set of mirrors changes
	failed  error   // the first error that has not been returned to a caller yet
}

type handle = gpuhandle.Handle

// ErrNone reports that this build or this machine has no usable GPU.
var ErrNone = cuda.ErrUnavailable

// Open opens a GPU. It calls choose with the number of GPUs, and opens the one whose index choose returns. The
// argument library is the path of the CUDA driver library, or "" for the system's.
func Open(library string, choose func(gpus int) (int, error)) (*GPU, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	all, err := cuda.Devices(library)
	if err != nil {
		return nil, err
	}
	ordinal, err := choose(len(all))
	if err != nil {
		return nil, err
	}
	d, err := cuda.Open(library, ordinal)
	if err != nil {
		return nil, err
	}
	usesBLAS := d.UseBLAS("") == nil // cuBLAS is faster; without it, gorun's own kernels are used
	g := &GPU{device: d, factor: 1}
	g.compute, err = d.NewStream()
	for _, s := range []**cuda.Stream{&g.down, &g.up} {
		if err == nil {
			*s, err = d.NewCopies()
		}
	}
	g.sum.add(2)
	for _, e := range []**cuda.Event{&g.arrived, &g.rows.taken} {
		if err == nil {
			*e, err = d.NewEvent()
		}
	}
	if err == nil {
		err = g.sum.alloc(d)
	}
	if err != nil {
		return nil, errors.Join(err, g.close())
	}
	g.handle = gpuhandle.New(d, usesBLAS, g.compute, func(x []float32) (cuda.Pointer, bool) { return g.mirrors.of(x) })
	return g, nil
}

// Round sets the reduced precision that matrix multiplications, convolutions and attention may use for their
// inputs. It affects programs that are loaded later.
func (g *GPU) Round(to cuda.Rounding) { g.device.Rounding = to }

// String returns the device's index and name.
func (g *GPU) String() string { return fmt.Sprintf("GPU %d, %s", g.device.Ordinal, g.device.Name) }

// enter locks the calling goroutine to its thread and makes the CUDA context current, because contexts are per
// thread. The caller must call leave when done.
func (g *GPU) enter() (leave func(), err error) {
	runtime.LockOSThread()
	if err := g.device.Attach(); err != nil {
		runtime.UnlockOSThread()
		return nil, g.wrap(err)
	}
	return runtime.UnlockOSThread, nil
}

// wrap adds the device's name to an error.
func (g *GPU) wrap(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, cuda.ErrLost):
		return fmt.Errorf("%v is lost: %w", g, err)
	}
	return fmt.Errorf("%v: %w", g, err)
}

// Gone reports whether err means that this process can no longer use the device.
func Gone(err error) bool { return errors.Is(err, cuda.ErrLost) || errors.Is(err, cuda.ErrLaunch) }

// Close releases the device. The caller must first close the steps that Load returned, and call Release for the
// arrays passed to Hold or Share.
func (g *GPU) Close() error {
	leave, err := g.enter()
	if err != nil {
		return err
	}
	defer leave()
	return g.wrap(g.close())
}

func (g *GPU) close() error {
	var errs []error
	for _, s := range []*cuda.Stream{g.compute, g.down, g.up} {
		if s != nil {
			errs = append(errs, s.Close())
		}
	}
	for _, e := range []*cuda.Event{g.arrived, g.rows.taken} {
		if e != nil {
			errs = append(errs, e.Close())
		}
	}
	return errors.Join(append(errs, g.sum.free(g.device), g.rows.free(g.device), g.device.Close())...)
}
