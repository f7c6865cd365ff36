package worker

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/device"
)

// placement is where the parameters are, and what the optimizer keeps of each. While a GPU
// trains them they live in its memory, and what the host has in their place is old:
//
//	host    ──leave──►  device   steps are computed there
//	        ◄──back───           the host reads and writes: between loops over Steps, and to mend
//	        ◄──look───           the host only reads: to save
//
// A nil placement is the host's memory, always.
type placement struct {
	gpu     *device.GPU
	tensors []Tensor // which have mirrors there
	frozen  []Tensor // which have mirrors too, and go there once
	away    bool
	barred  error // why not all GPUs reach each other's memory, or nil
}

// reside makes the device home to what it trains. Where the optimizer can't follow, the
// parameters stay with the host, and the model fetches them for each step.
func reside(gpu *device.GPU, st *State) (*placement, error) {
	o, ok := st.Optimizer.(Movable)
	if !ok || st.held != nil {
		return nil, nil
	}
	r := &placement{gpu: gpu}
	for _, t := range slices.Concat(st.Model.Params(), st.optimizer) {
		if t.Data.Type != kernels.Float32 {
			continue // a counter, which the optimizer itself looks at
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

// leave has the device's numbers count from now on.
func (r *placement) leave() error {
	err := r.lend()
	if r != nil && err == nil {
		r.away = true
	}
	return err
}

// lend gives the device what the host has, to look at.
func (r *placement) lend() error {
	if r == nil || r.away {
		return nil
	}
	for _, t := range r.tensors {
		if err := r.gpu.Upload(kernels.As[float32](t.Data)); err != nil {
			return err
		}
	}
	return nil
}

// look lets the host read all that lives on the device.
func (r *placement) look() error {
	if r == nil || !r.away {
		return nil
	}
	for _, t := range r.tensors {
		if err := r.gpu.Download(kernels.As[float32](t.Data)); err != nil {
			return err
		}
	}
	return nil
}

// glance lets the host read bytes from lo to hi of t. A device that can't say them fails the
// step too.
func (r *placement) glance(t Tensor, lo, hi int) {
	if r == nil || !r.away || t.Data.Type != kernels.Float32 {
		return
	}
	if x := kernels.As[float32](t.Data)[lo/4 : (hi+3)/4]; r.gpu.Holds(x) {
		_ = r.gpu.Download(x)
	}
}

// back has the host's numbers count from now on.
func (r *placement) back() error {
	err := r.look()
	if r != nil && err == nil {
		r.away = false
	}
	return err
}

// scale has the device multiply the gradients that it packs.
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
