package gradsync

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A Placement tracks whether the parameters and optimizer state are on the host or on a GPU. During GPU training the
// host's copy is stale:
//
//	host    ──MoveToDevice──►  device   steps are computed there
//	        ◄──MoveToHost────           the host reads and writes: between loops over Steps, and to repair
//	        ◄───Download─────           the host only reads: to save
//
// A nil Placement means that they are always in host memory.
type Placement struct {
	gpu           *device.GPU
	tensors       []tensor.Tensor // mirrored on the GPU
	frozen        []tensor.Tensor // also mirrored, but uploaded only once
	scratch       []tensor.Tensor // also mirrored, but never copied
	onDevice      bool
	peerAccessErr error // why peer access between the GPUs is unavailable, or nil
}

// NewPlacement allocates GPU copies of the trained tensors, which are the parameters and the optimizer state. It also
// uploads the frozen tensors.
func NewPlacement(gpu *device.GPU, trained, frozen []tensor.Tensor) (*Placement, error) {
	p := &Placement{gpu: gpu}
	for _, t := range trained {
		if t.Data.Type != kernels.Float32 {
			continue // a counter, which the optimizer reads on the host
		}
		if err := gpu.Hold(t.Data.Bytes); err != nil {
			return nil, errors.Join(err, p.Close())
		}
		p.tensors = append(p.tensors, t)
	}
	for _, t := range frozen {
		if err := gpu.Hold(t.Data.Bytes); err != nil {
			return nil, errors.Join(err, p.Close())
		}
		p.frozen = append(p.frozen, t)
		if err := gpu.Upload(kernels.As[float32](t.Data)); err != nil {
			return nil, errors.Join(err, p.Close())
		}
	}
	return p, nil
}

// GPU returns the device that has the copies.
func (p *Placement) GPU() *device.GPU { return p.gpu }

// Reserve allocates GPU copies of arrays that hold nothing between steps.
func (p *Placement) Reserve(arrays [][]float32) error {
	for _, x := range arrays {
		t := tensor.Tensor{Data: kernels.Of(x)}
		if err := p.gpu.Hold(t.Data.Bytes); err != nil {
			return err
		}
		p.scratch = append(p.scratch, t)
	}
	return nil
}

// MoveToDevice uploads the parameters and optimizer state if necessary, and makes the GPU's copy the authoritative
// one.
func (p *Placement) MoveToDevice() error {
	err := p.Upload()
	if p != nil && err == nil {
		p.onDevice = true
	}
	return err
}

// Upload copies the parameters and optimizer state to the GPU for read-only use, unless the GPU's copy is already
// authoritative.
func (p *Placement) Upload() error {
	if p == nil || p.onDevice {
		return nil
	}
	for _, t := range p.tensors {
		if err := p.gpu.Upload(kernels.As[float32](t.Data)); err != nil {
			return err
		}
	}
	return nil
}

// Download copies the parameters and optimizer state to the host for read-only use, if the GPU's copy is
// authoritative.
func (p *Placement) Download() error {
	if p == nil || !p.onDevice {
		return nil
	}
	for _, t := range p.tensors {
		if err := p.gpu.Download(kernels.As[float32](t.Data)); err != nil {
			return err
		}
	}
	return nil
}

// DownloadRange downloads bytes [lo, hi) of t. It ignores errors, because a failing device also fails the step.
func (p *Placement) DownloadRange(t tensor.Tensor, lo, hi int) {
	if p == nil || !p.onDevice || t.Data.Type != kernels.Float32 {
		return
	}
	if x := kernels.As[float32](t.Data)[lo/4 : (hi+3)/4]; p.gpu.Holds(x) {
		_ = p.gpu.Download(x)
	}
}

// MoveToHost downloads the parameters and optimizer state if necessary, and makes the host's copy the authoritative
// one.
func (p *Placement) MoveToHost() error {
	err := p.Download()
	if p != nil && err == nil {
		p.onDevice = false
	}
	return err
}

// scale sets the factor by which the GPU multiplies gradients when it converts them to lower precision for sending.
func (p *Placement) scale(s Scale) {
	if p != nil {
		p.gpu.Scale(s.factor())
	}
}

// Close releases the GPU copies.
func (p *Placement) Close() error {
	if p == nil {
		return nil
	}
	var errs []error
	for _, t := range slices.Concat(p.tensors, p.frozen, p.scratch) {
		errs = append(errs, p.gpu.Release(t.Data.Bytes))
	}
	p.tensors, p.frozen, p.scratch = nil, nil, nil
	return errors.Join(errs...)
}
