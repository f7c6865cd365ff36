package gradsync

import (
	"errors"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// sums all-reduces gradient buckets in host memory. Several all-reduces run concurrently, each on its own
// communicator lane (an independent stream of collectives).
type sums struct {
	comm     *collective.Comm
	lanes    int // buckets take turns on the lanes [1, lanes)
	buckets  *Buckets
	handles  []*collective.Handle // operations in flight, by bucket
	deferred bool                 // start only after the backward pass, because no core is free earlier
}

// begin resets the buckets for a new step.
func (s *sums) begin() {
	s.buckets.begin()
	clear(s.handles)
}

// start begins a bucket's all-reduce. If no core is free or there is only one rank, the all-reduce is deferred
// until wait is called.
func (s *sums) start(k int) {
	b := &s.buckets.list[k]
	if b.due = s.deferred || s.comm.Size() == 1; !b.due {
		s.handles[k] = s.lane(k).StartNamed(b.name, b.sent(), kernels.Sum)
	}
}

// lane returns the communicator lane on which bucket k is all-reduced.
func (s *sums) lane(k int) *collective.Lane { return s.comm.Lane(1 + k%(s.lanes-1)) }

// wait completes all started all-reduces, even after an error. It passes each finished bucket to arrived, if not
// nil.
func (s *sums) wait(arrived func(b *bucket) error) (err error) {
	for k, h := range s.handles {
		var e error
		b := &s.buckets.list[k]
		switch {
		case b.due:
			b.due = false
			e = s.lane(k).AllReduceNamed(b.name, b.sent(), kernels.Sum)
		case h == nil:
			continue
		default:
			e = h.Wait()
		}
		if e == nil && arrived != nil {
			e = arrived(b)
		}
		if err == nil {
			err = e
		}
		s.handles[k] = nil
	}
	return err
}

// measure adds the squares of the all-reduced dense gradients to squares, for the global gradient norm. Its result,
// the norm of the gradients that are not in host memory, is always 0.
func (s *sums) measure(squares *optim.Squares) (norm float64) {
	for i, g := range s.buckets.grads {
		if s.buckets.of[i] >= 0 {
			squares.Add(kernels.As[float32](g.Data))
		}
	}
	return 0
}

// ErrOverflow means that the float16 sum of the gradients overflows even with the smallest gradient scale.
var ErrOverflow = errors.New("the sum of gradients is too large for the wire type")

// fit repeats the all-reduce of float16 gradients until no sum overflows. After an overflow, all ranks halve the
// gradient scale and send the gradients again, so the step is not lost. repack converts a bucket with the new
// scale.
func (s *sums) fit(by *Scale, repack func(b *bucket) error) error {
	for !s.buckets.fit() {
		if !by.lower() {
			return ErrOverflow
		}
		for k := range s.buckets.packed() {
			if err := repack(&s.buckets.list[k]); err != nil {
				return err
			}
			s.start(k)
		}
		if err := s.wait(nil); err != nil {
			return err
		}
	}
	return nil
}

// pack multiplies a bucket's gradients by factor in place, and converts them to the lower-precision type in which
// they are sent (State.Wire).
func (b *bucket) pack(factor float32) {
	if factor != 1 {
		kernels.Scale32(b.data, factor)
	}
	kernels.Convert(b.wire, kernels.Of(b.data))
}

// unpack converts a bucket's all-reduced sums from lower precision back to float32, and multiplies them by factor.
func (b *bucket) unpack(factor float32) {
	kernels.Convert(kernels.Of(b.data), b.wire)
	if factor != 1 {
		kernels.Scale32(b.data, factor)
	}
}

// packed returns the gradient buckets that are all-reduced in lower precision. With State.Wire set, these are all
// but the last, which contains the loss.
func (b *Buckets) packed() []bucket {
	if b.wire == 0 {
		return nil
	}
	return b.list[:len(b.list)-1]
}

// fit reports whether all summed gradients that were sent as float16 are finite, which means that none overflowed.
// The result is the same on all ranks.
func (b *Buckets) fit() bool {
	for i := range b.packed() {
		if w := b.list[i].wire; w.Type == kernels.Float16 && !kernels.FiniteF16(kernels.As[kernels.F16](w)) {
			return false
		}
	}
	return true
}

// looseSums holds the state for all-reducing gradients that are in no bucket (see Reducer.Sum). It is separate from
// the buckets' state, because Sum may run on another goroutine.
type looseSums struct {
	scale      Scale
	overflowed bool
	buffer     []float32 // for the gradients in lower precision
}

// Sum all-reduces gradients that have no place in a bucket, in place and in the same precision as the buckets. It may
// be called between Begin and Finish, concurrently with Add. If the float16 sum overflows even with the smallest
// scale, Finish reports that.
func (r *Reducer) Sum(l *collective.Lane, name string, grads []float32) error {
	wire, s := r.buckets.wire, &r.loose
	if wire == 0 {
		return l.AllReduceNamed(name, kernels.Of(grads), kernels.Sum)
	}
	bytes := wire.Bytes(len(grads))
	if 4*len(s.buffer) < bytes {
		s.buffer = make([]float32, (bytes+3)/4)
	}
	b := bucket{data: grads, wire: kernels.Vector{Type: wire, Bytes: kernels.Of(s.buffer).Bytes[:bytes]}}
	for factor := s.scale.factor(); ; factor = 0.5 {
		b.pack(factor)
		if err := l.AllReduceNamed(name, b.wire, kernels.Sum); err != nil {
			return err
		}
		if wire != kernels.Float16 || kernels.FiniteF16(kernels.As[kernels.F16](b.wire)) {
			b.unpack(1 / s.scale.factor())
			return nil
		}
		if !s.scale.lower() {
			s.overflowed = true
			return nil
		}
	}
}
