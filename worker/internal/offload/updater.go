package offload

import (
	"cmp"

	"github.com/gorun-ml/gorun/internal/compute/gpuhandle"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/device"
)

// An Updater is an optim.Unit for gradients in host memory. It updates a parameter on the GPU if that holds it, and
// otherwise on the CPU. Both compute the same bits, except in LAMB and LARS, so the holders of a shard stay equal
// wherever each of them keeps it.
type Updater struct {
	gpu      *device.GPU
	cpu      optim.Processor
	gradient []float32 // its mirror receives one dense gradient after another
	err      error
}

// prepare returns the unit that updates p, and g in the form that this unit reads.
func (u *Updater) prepare(p []float32, g optim.Gradient) (optim.Unit, optim.Gradient) {
	switch {
	case !u.gpu.Holds(p):
		return &u.cpu, g
	case g.Width > 0, u.gpu.Holds(g.Data):
		return u.gpu, g
	}
	staged := u.gradient[:len(g.Data)]
	stream, address := gpuhandle.Open(u.gpu)
	at, _ := address(staged)
	u.err = cmp.Or(u.err, gpuhandle.Do(u.gpu, func() error { return stream.Upload(at, kernels.Of(g.Data).Bytes) }))
	return u.gpu, optim.Gradient{Data: staged}
}

// Wait waits for the updates, and returns their first error. Their gradients must not change until then.
func (u *Updater) Wait() error {
	if u.gpu == nil || !u.gpu.Holds(u.gradient) {
		return nil
	}
	return cmp.Or(u.gpu.Download(u.gradient[:1]), u.err) // a download reports the errors of earlier updates
}

// SGD implements optim.Unit.
func (u *Updater) SGD(o optim.SGD, p []float32, g optim.Gradient) {
	unit, g := u.prepare(p, g)
	unit.SGD(o, p, g)
}

// Momentum implements optim.Unit.
func (u *Updater) Momentum(o optim.Momentum, p []float32, g optim.Gradient, m []float32) {
	unit, g := u.prepare(p, g)
	unit.Momentum(o, p, g, m)
}

// Adam implements optim.Unit.
func (u *Updater) Adam(o optim.Adam, p []float32, g optim.Gradient, m, v []float32) {
	unit, g := u.prepare(p, g)
	unit.Adam(o, p, g, m, v)
}

// Adaptive implements optim.Unit.
func (u *Updater) Adaptive(o optim.Adaptive, p []float32, g optim.Gradient, v []float32) {
	unit, g := u.prepare(p, g)
	unit.Adaptive(o, p, g, v)
}

// LAMB implements optim.Unit.
func (u *Updater) LAMB(o optim.Direction, rate float32, p, g, m, v []float32) {
	unit, staged := u.prepare(p, optim.Gradient{Data: g})
	unit.LAMB(o, rate, p, staged.Data, m, v)
}

// LARS implements optim.Unit.
func (u *Updater) LARS(o optim.Momentum, trust float32, p, g, m []float32) {
	unit, staged := u.prepare(p, optim.Gradient{Data: g})
	unit.LARS(o, trust, p, staged.Data, m)
}
