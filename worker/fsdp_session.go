package worker

import (
	"errors"
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// beginFSDP creates the session's fsdpRunner if parameters are sharded. It is called before the ranks synchronize
// their state.
func (s *Session) beginFSDP() {
	o := s.st.fsdp
	if o == nil {
		return
	}
	s.st.torn = s.st.torn || !s.st.ready && !o.resident
	o.runner = &fsdpRunner{fsdpState: o, s: s, schedules: map[Loan]*passSchedule{}}
	o.runner.before = o.runner.syncBefore
}

// activateFSDP prepares FSDP for training once each rank has its shards. It releases the other parameter memory and
// groups the parameters for communication. If a shard was lost, it rolls all ranks back to a checkpoint instead. It
// is collective.
func (s *Session) activateFSDP() error {
	o := s.st.fsdp
	if o == nil {
		return nil
	}
	if s.st.gone() { // even if no steps remain, because the model itself is lost
		err := s.restartIncomplete(math.MaxInt)
		s.st.torn = s.st.step > 0 || !o.resident
		return err
	}
	o.keepLocalShards()
	o.keepBest(s.st)
	o.runner.groups = groupParams(o.sizes(), o.order, o.owner, s.limits().Rest/4)
	return nil
}

// borrow runs one of the model's passes under FSDP. It is the callback passed to ShardableModel.Borrow. It fails if
// the user's program has called the model directly, rather than through the session.
func (o *fsdpState) borrow(pass Loan) error {
	if l := o.runner; l != nil && l.s.whole.working {
		return l.run(pass)
	}
	return BadInput(errors.New("with ShardParameters no rank has all parameters: use Session.Evaluate, or call the model on rank 0 after the loop over Steps"))
}

// endFSDP releases the buffer for gathered parameters when a session ends.
func (s *Session) endFSDP() error {
	o := s.st.fsdp
	if o == nil || o.runner == nil {
		return nil
	}
	l := o.runner
	o.runner = nil
	return l.freeWindow()
}

// deal initializes all shards by broadcasting the parameters of the given rank's model. It is collective.
func (l *fsdpRunner) deal(from int) error {
	for i, p := range l.params {
		if err := l.growWindow(p.Data.Len()); err != nil {
			return err
		}
		values := p.Data
		if l.s.rank != from {
			values.Bytes = l.buffer[:len(values.Bytes)]
		}
		if err := l.s.comm.Broadcast(values, from); err != nil {
			return fmt.Errorf("state %s: %w", p.Name, err)
		}
		copy(l.sharded.parts[i].tensors[trainedVersion].Data.Bytes, values.Bytes)
	}
	return nil
}

// sweep runs this rank's part of an evaluation. It is like Session.sums, but also supports FSDP and row-sharded
// embedding tables. Under FSDP every pass is collective, so a rank with fewer batches runs extra passes to match
// the others.
func (s *Session) sweep(w evalPass) ([]float64, error) {
	if t := s.st.tables; t != nil {
		return t.sweep(w)
	}
	if s.st.fsdp == nil {
		return s.sums(w)
	}
	l, m := s.st.fsdp.runner, s.st.Model
	if w.weights != nil {
		l.version = bestVersion
	}
	defer func() { l.version = trainedVersion }()
	own, most, err := s.batches(w.samples, m.Rows())
	if err != nil {
		return nil, err
	}
	sums, err := s.sums(w)
	for ; err == nil && own < most; own++ {
		if w.losses {
			_, _, err = m.(Scorer).Score()
		} else {
			_, err = m.Forward()
		}
	}
	return sums, err
}

// sumSquares all-reduces the squared norm of the gradients that the fsdpRunner has summed, if they are clipped. It is
// collective.
func (o *fsdpState) sumSquares(x *stepper) error {
	if x.st.ClipNorm == 0 {
		return nil
	}
	var squares optim.Squares
	for i, owner := range o.owner {
		if owner == x.comm.Rank() {
			squares.Add(kernels.As[float32](o.sums[i].Data))
		}
	}
	o.squares[0] = squares.Sum()
	return x.comm.AllReduce(kernels.Of(o.squares[:]), kernels.Sum)
}
