package worker

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/device"
)

// placement tracks whether the parameters and optimizer state are on the host or on a GPU. During GPU training the
// host's copy is stale:
//
//	host    ──moveToDevice──►  device   steps are computed there
//	        ◄──moveToHost────           the host reads and writes: between loops over Steps, and to repair
//	        ◄───download─────           the host only reads: to save
//
// A nil placement means that they are always in host memory.
type placement struct {
	gpu           *device.GPU
	tensors       []Tensor // mirrored on the GPU
	frozen        []Tensor // also mirrored, but uploaded only once
	onDevice      bool
	peerAccessErr error // why peer access between the GPUs is unavailable, or nil
}

// newPlacement allocates the trained state on the GPU. If the optimizer cannot run there, the parameters stay on the host
// and the model uploads them in each step.
func newPlacement(gpu *device.GPU, st *State) (*placement, error) {
	o, ok := st.Optimizer.(DeviceOptimizer)
	if !ok || st.held != nil {
		return nil, nil
	}
	r := &placement{gpu: gpu}
	for _, t := range slices.Concat(st.Model.Params(), st.optimizer) {
		if t.Data.Type != kernels.Float32 {
			continue // a counter, which the optimizer reads on the host
		}
		if err := gpu.Hold(t.Data.Bytes); err != nil {
			return nil, errors.Join(err, r.close())
		}
		r.tensors = append(r.tensors, t)
	}
	frozen, _ := st.base()
	for _, t := range frozen {
		if err := gpu.Hold(t.Data.Bytes); err != nil {
			return nil, errors.Join(err, r.close())
		}
		r.frozen = append(r.frozen, t)
		if err := gpu.Upload(kernels.As[float32](t.Data)); err != nil {
			return nil, errors.Join(err, r.close())
		}
	}
	o.RunOn(gpu)
	return r, nil
}

// moveToDevice uploads the parameters and optimizer state if necessary, and makes the GPU's copy the authoritative
// one.
func (r *placement) moveToDevice() error {
	err := r.upload()
	if r != nil && err == nil {
		r.onDevice = true
	}
	return err
}

// upload copies the parameters and optimizer state to the GPU for read-only use, unless the GPU's copy is already
// authoritative.
func (r *placement) upload() error {
	if r == nil || r.onDevice {
		return nil
	}
	for _, t := range r.tensors {
		if err := r.gpu.Upload(kernels.As[float32](t.Data)); err != nil {
			return err
		}
	}
	return nil
}

// download copies the parameters and optimizer state to the host for read-only use, if the GPU's copy is
// authoritative.
func (r *placement) download() error {
	if r == nil || !r.onDevice {
		return nil
	}
	for _, t := range r.tensors {
		if err := r.gpu.Download(kernels.As[float32](t.Data)); err != nil {
			return err
		}
	}
	return nil
}

// downloadRange downloads bytes [lo, hi) of t. It ignores errors, because a failing device also fails the step.
func (r *placement) downloadRange(t Tensor, lo, hi int) {
	if r == nil || !r.onDevice || t.Data.Type != kernels.Float32 {
		return
	}
	if x := kernels.As[float32](t.Data)[lo/4 : (hi+3)/4]; r.gpu.Holds(x) {
		_ = r.gpu.Download(x)
	}
}

// moveToHost downloads the parameters and optimizer state if necessary, and makes the host's copy the authoritative
// one.
func (r *placement) moveToHost() error {
	err := r.download()
	if r != nil && err == nil {
		r.onDevice = false
	}
	return err
}

// scale sets the factor by which the GPU multiplies gradients when it converts them to lower precision for sending.
func (r *placement) scale(s scaling) {
	if r != nil {
		r.gpu.Scale(s.factor())
	}
}

func (r *placement) close() error {
	if r == nil {
		return nil
	}
	var errs []error
	for _, t := range slices.Concat(r.tensors, r.frozen) {
		errs = append(errs, r.gpu.Release(t.Data.Bytes))
	}
	r.tensors, r.frozen = nil, nil
	return errors.Join(errs...)
}
