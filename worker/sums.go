package worker

import (
	"errors"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// sums adds up buckets over all ranks, by way of the hosts. Several are under way at once, each on a lane.
type sums struct {
	comm    *collective.Comm
	buckets *buckets
	handles []*collective.Handle // of those under way, by bucket
	late    bool                 // they begin after the backward pass: no core is free for it before
}

// begin readies the buckets for a step.
func (s *sums) begin() {
	s.buckets.begin()
	clear(s.handles)
}

// start has a bucket added up: now, or by wait if there is no core for it or nobody to add up with.
func (s *sums) start(k int) {
	b := &s.buckets.list[k]
	if b.due = s.late || s.comm.Size() == 1; !b.due {
		s.handles[k] = s.lane(k).StartNamed(b.name, b.sent(), kernels.Sum)
	}
}

// lane is that of bucket k.
func (s *sums) lane(k int) *collective.Lane { return s.comm.Lane(1 + k%(s.comm.Lanes()-1)) }

// wait is for what was started, whatever becomes of it. Each sum is handed to arrived, if there is one.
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

// measure is a route's, where the host has the sums.
func (s *sums) measure(squares *optim.Squares) (norm float64) {
	for i, g := range s.buckets.grads {
		if s.buckets.of[i] >= 0 {
			squares.Add(kernels.As[float32](g.Data))
		}
	}
	return 0
}

// errTooLarge is a sum that float16 can't hold, whatever its parts are multiplied by.
var errTooLarge = errors.New("the sum of gradients is too large for what they are sent in")

// fit waits until no sum is too large for float16. Where one was, all ranks halve what they multiply
// gradients by, and send anew: nothing of the step is lost, and the gradients, which are finite, are small
// enough in the end. Repack rounds a bucket once more.
func (s *sums) fit(by *scaling, repack func(b *bucket) error) error {
	for !s.buckets.fit() {
		if !by.lower() {
			return errTooLarge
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
