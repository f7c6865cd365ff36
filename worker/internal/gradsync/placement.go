package gradsync

import (
	"cmp"
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/device"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// State lists the arrays that a Placement mirrors on a GPU.
type State struct {
	Weights []tensor.Tensor
	Moments []tensor.Tensor // the optimizer's state; its integer counters stay on the host
	Frozen  []tensor.Tensor // uploaded only once
	Scratch [][]float32     // never copied
}

// A Placement tracks whether the parameters and optimizer state are on the host or on a GPU. During GPU training the
// host's copy is stale:
//
//	host    ──MoveToDevice──►  device   steps are computed there
//	        ◄──MoveToHost────           the host reads and writes: between loops over Steps, and to repair
//	        ◄───Download─────           the host only reads: to save
//	        ◄─────lend───────           the program reads and writes the weights between steps
//
// While the host's copy is authoritative, each program that runs on the GPU first uploads the weights. A nil Placement
// means that they are always in host memory.
type Placement struct {
	gpu           *device.GPU
	state         State
	held          [][]byte
	onDevice      bool
	betweenSteps  bool  // the user's program has control
	lent          bool  // the host's copy of the weights is authoritative, even if onDevice is set
	lendErr       error // why lend has failed
	readOnly      bool  // both copies of the weights are current
	peerAccessErr error // why peer access between the GPUs is unavailable, or nil
}

// NewPlacement allocates the state on a GPU, and uploads its frozen tensors.
func NewPlacement(gpu *device.GPU, state State) (*Placement, error) {
	p := &Placement{gpu: gpu, state: state}
	if err := p.allocate(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	hooks := gpuhandle.HooksOf(gpu)
	hooks.Refresh, hooks.Lend = p.refresh, p.lend
	return p, nil
}

func (p *Placement) allocate() error {
	arrays := slices.Clone(p.state.Scratch)
	for _, t := range slices.Concat(p.state.Weights, p.state.Moments, p.state.Frozen) {
		if t.Data.Type == kernels.Float32 {
			arrays = append(arrays, kernels.As[float32](t.Data))
		}
	}
	for _, x := range arrays {
		if err := p.gpu.Hold(kernels.Of(x).Bytes); err != nil {
			return err
		}
		p.held = append(p.held, kernels.Of(x).Bytes)
	}
	return p.transfer(p.gpu.Upload, p.state.Frozen)
}

// transfer uploads or downloads those of the tensors that have a mirror.
func (p *Placement) transfer(one func([]float32) error, tensors []tensor.Tensor) error {
	for _, t := range tensors {
		if t.Data.Type != kernels.Float32 || !p.gpu.Holds(kernels.As[float32](t.Data)) {
			continue
		}
		if err := one(kernels.As[float32](t.Data)); err != nil {
			return err
		}
	}
	return nil
}

// GPU returns the device that has the copies.
func (p *Placement) GPU() *device.GPU { return p.gpu }

// resident reports whether the GPU's copy of the weights is authoritative. Otherwise the methods below that copy
// tensors for one side to read do nothing.
func (p *Placement) resident() bool { return p != nil && p.onDevice && !p.lent }

// MoveToDevice uploads the parameters and optimizer state if necessary, and makes the GPU's copy the authoritative
// one.
func (p *Placement) MoveToDevice() error {
	if p == nil {
		return nil
	}
	p.betweenSteps = false
	err := cmp.Or(p.lendErr, p.refresh())
	if err == nil && !p.onDevice {
		err = p.transfer(p.gpu.Upload, p.state.Moments)
	}
	if err == nil {
		p.onDevice, p.lent = true, false
	}
	return err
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

// EndStep lets the program use the weights until the next MoveToDevice. They are downloaded now if the program may
// already hold their memory, and otherwise when it asks for that.
func (p *Placement) EndStep(aliased bool) error {
	p.betweenSteps = true
	if aliased {
		p.lend()
	}
	return p.lendErr
}

// lend makes the host's weights current and authoritative until the next step. The next move returns its error.
func (p *Placement) lend() {
	if p.betweenSteps && p.lendErr == nil {
		p.lendErr = p.DownloadWeights()
		p.lent = p.lendErr == nil
	}
}

// refresh uploads the weights if the host may have changed them.
func (p *Placement) refresh() error {
	if p.resident() || p.readOnly {
		return nil
	}
	return p.transfer(p.gpu.Upload, p.state.Weights)
}

// BeginReadOnly uploads the weights once for all programs that run until end is called. The host must not change them
// in between.
func (p *Placement) BeginReadOnly() (end func(), err error) {
	if p == nil {
		return func() {}, nil
	}
	err = p.refresh()
	p.readOnly = err == nil
	return func() { p.readOnly = false }, err
}

// Download makes the host's copy of the parameters and optimizer state current.
func (p *Placement) Download() error {
	if p == nil || !p.onDevice {
		return nil
	}
	return cmp.Or(p.lendErr, p.DownloadWeights(), p.transfer(p.gpu.Download, p.state.Moments))
}

// DownloadWeights makes the host's copy of the parameters current.
func (p *Placement) DownloadWeights() error {
	if !p.resident() {
		return nil
	}
	return p.DownloadTensors(p.state.Weights)
}

// DownloadTensors makes the host's copy of some tensors current.
func (p *Placement) DownloadTensors(tensors []tensor.Tensor) error {
	if !p.resident() {
		return nil
	}
	return p.transfer(p.gpu.Download, tensors)
}

// UploadTensors replaces the authoritative copy of some tensors with the host's.
func (p *Placement) UploadTensors(tensors []tensor.Tensor) error {
	if !p.resident() {
		return nil
	}
	return p.transfer(p.gpu.Upload, tensors)
}

// DownloadRange downloads bytes [lo, hi) of t. It ignores errors, because a failing device also fails the step.
func (p *Placement) DownloadRange(t tensor.Tensor, lo, hi int) {
	if !p.resident() || t.Data.Type != kernels.Float32 {
		return
	}
	if x := kernels.As[float32](t.Data)[lo/4 : (hi+3)/4]; p.gpu.Holds(x) {
		_ = p.gpu.Download(x)
	}
}

// scale sets the factor by which the GPU multiplies gradients when it converts them to lower precision for sending.
func (p *Placement) scale(s Scale) {
	if p != nil {
		p.gpu.Scale(s.factor())
	}
}

// Close releases the GPU copies. The Placement remains usable, and holds nothing.
func (p *Placement) Close() error {
	if p == nil {
		return nil
	}
	var errs []error
	for _, x := range p.held {
		errs = append(errs, p.gpu.Release(x))
	}
	p.state, p.held = State{}, nil
	return errors.Join(errs...)
}
