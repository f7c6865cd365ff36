package gradsync

import (
	"errors"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/device"
)

// mirrored is a set of gradient buckets that have copies on a GPU. A *mirrored may be nil.
type mirrored struct {
	gpu     *device.GPU
	buckets *Buckets
	norm    float64 // gradient norm at the last inspect
}

// hold allocates a GPU copy of every bucket, by calling the function one on the bucket's host memory. On error, it
// releases the copies that it made.
func (m *mirrored) hold(one func(x []byte) error) error {
	for i := range m.buckets.list {
		if err := one(kernels.Of(m.buckets.list[i].data).Bytes); err != nil {
			return errors.Join(err, m.releaseFirst(i))
		}
	}
	return nil
}

// share allocates GPU copies of all buckets, for gradients that are transferred between GPU and host. If packed is
// set, they are transferred in lower precision.
func (m *mirrored) share(packed bool) error {
	i := 0
	return m.hold(func(x []byte) error {
		wire := kernels.Vector{}
		if packed {
			wire = m.buckets.list[i].wire
		}
		i++
		return m.gpu.Share(x, wire)
	})
}

func (m *mirrored) release() error {
	if m == nil {
		return nil
	}
	return m.releaseFirst(len(m.buckets.list))
}

func (m *mirrored) releaseFirst(n int) error {
	var errs []error
	for i := range m.buckets.list[:n] {
		errs = append(errs, m.gpu.Release(kernels.Of(m.buckets.list[i].data).Bytes))
	}
	return errors.Join(errs...)
}

// upload starts copying a bucket's sums to the GPU.
func (m *mirrored) upload(b *bucket) error {
	if m == nil {
		return nil
	}
	return m.gpu.Upload(b.data)
}

// inspect computes the gradient norm on the GPU and, if it is not finite, finds the parameter at fault.
func (m *mirrored) inspect() (param int, err error) {
	gradients := make([][]float32, 0, len(m.buckets.list))
	for i := range m.buckets.list {
		if g := m.buckets.Gradients(i); len(g) > 0 {
			gradients = append(gradients, g)
		}
	}
	if m.norm, err = m.gpu.Norm(gradients...); err != nil || !math.IsNaN(m.norm) && !math.IsInf(m.norm, 0) {
		return -1, err
	}
	for i, g := range m.buckets.grads {
		if m.buckets.of[i] < 0 {
			continue
		}
		x := kernels.As[float32](g.Data)
		if err := m.gpu.Download(x); err != nil {
			return -1, err
		}
		if !kernels.Finite(x) {
			return i, nil
		}
	}
	return -1, nil
}

// packedRoute is like hostRoute, but the GPU converts gradients to and from the wire type:
//
//	gradients on the GPU ──round, download──► all-reduce ──upload, widen──► optimizer on the GPU
type packedRoute struct {
	mirrored
	*sums
	scale     *Scale // gradient scale of this step
	needsNorm bool   // the host needs the sums too, for their norm
}

func (r *packedRoute) ready(k int) error {
	r.start(k)
	return nil
}

func (r *packedRoute) finish(finite bool) error {
	if err := r.wait(nil); err != nil || !finite {
		return err
	}
	err := r.fit(r.scale, func(b *bucket) error { return r.gpu.Pack(b.data, r.scale.factor()) })
	if err != nil {
		return err
	}
	for k := range r.sums.buckets.packed() {
		b, factor := &r.sums.buckets.list[k], 1/r.scale.factor()
		if r.needsNorm {
			b.unpack(factor)
		}
		if err := r.gpu.Unpack(b.data, factor); err != nil {
			return err
		}
	}
	return nil
}

func (r *packedRoute) close() error { return r.release() }

// singleRoute is the gradient path of a single rank with a GPU. There is nothing to sum, so the gradients stay on
// the GPU.
type singleRoute struct {
	mirrored
	*sums // all-reduces only the loss
}

func (r *singleRoute) ready(int) error                { return nil }
func (r *singleRoute) finish(bool) error              { return r.wait(nil) }
func (r *singleRoute) measure(*optim.Squares) float64 { return r.norm }
func (r *singleRoute) close() error                   { return r.release() }
