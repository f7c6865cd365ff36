package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// holding is state that the ranks don't hold alike. A State has one at most. Its methods are the
// moments of a job at which such state needs more than a broadcast and the optimizer's step.
type holding interface {
	// layout is lines that all ranks must have in common.
	layout() string
	// join brings all ranks to the newest state when a generation begins, that of rank from. It is
	// collective. State.joinAlike does it for what all ranks hold alike.
	join(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) error
	// equip completes a stepper that has its buckets.
	equip(x *stepper) error
	// apply takes the place of the optimizer's step.
	apply(x *stepper, rate, factor float64) error
	// handOver lets departing ranks send what only they hold to those that stay. It is collective.
	handOver(c *collective.Comm, staying []int) error
	// missing names what no rank has any more, the same on all; "" for nothing.
	missing() string
}

// savedApart is a holding that adds whole tensors of its own to checkpoints. Cuts of tensors need none.
type savedApart interface {
	// shard is what a rank writes of a checkpoint.
	shard(st *State, rank, ranks int) (*checkpoint.Shard, error)
	// restore takes over the tensors of a checkpoint.
	restore(st *State, got []checkpoint.Tensor) error
}

// hold gives the state its holding, which a field of State asks for.
func (st *State) hold(h holding, field string) error {
	if st.held != nil {
		return clash(st.heldBy, field)
	}
	st.held, st.heldBy = h, field
	return nil
}

// clash refuses two things that can't be combined.
func clash(a, b string) error {
	return BadInput(fmt.Errorf("worker.State: %s can't be combined with %s: leave one of the two out", a, b))
}

// gone reports whether a part of the state is lost.
func (st *State) gone() bool { return st.held != nil && st.held.missing() != "" }

// shard is what a rank writes of a checkpoint.
func (st *State) shard(rank, ranks int) (*checkpoint.Shard, error) {
	if h, ok := st.held.(savedApart); ok {
		return h.shard(st, rank, ranks)
	}
	return checkpoint.Cut(st.tensors(), checkpoint.Own{}, rank, ranks)
}

// successors tells all ranks which of them are in the planned generation, and its size. It is collective.
func (s *Session) successors() (staying []int, size int, err error) {
	knows := []int64{-1} // a rank that has heard of that generation
	select {
	case <-s.planned:
		knows[0] = int64(s.rank)
	default:
	}
	if err := s.comm.AllReduce(kernels.Of(knows), kernels.Max); err != nil {
		return nil, 0, err
	}
	stays := make([]int32, s.size+1) // and the size
	if int(knows[0]) == s.rank {
		for r, m := range s.gen.Members {
			if _, ok := s.next.Rank(m.ID); ok {
				stays[r] = 1
			}
		}
		stays[s.size] = int32(len(s.next.Members))
	}
	if err := s.comm.Broadcast(kernels.Of(stays), int(knows[0])); err != nil {
		return nil, 0, err
	}
	for r, yes := range stays[:s.size] {
		if yes != 0 {
			staying = append(staying, r)
		}
	}
	return staying, int(stays[s.size]), nil
}

// handOver lets departing ranks send the state that only they hold. It is collective.
func (s *Session) handOver() error {
	if s.st.held == nil || s.st.gone() {
		return nil
	}
	staying, _, err := s.successors()
	if err != nil || len(staying) == 0 || len(staying) == s.size {
		return err
	}
	return s.st.held.handOver(s.comm, staying)
}

// incomplete has all ranks go back to a checkpoint where a part of the state is lost, if there are
// steps to do. It is collective.
func (s *Session) incomplete(steps int) error {
	if s.st.step >= steps {
		return nil
	}
	s.st.ready, s.st.torn = false, true // whatever becomes of the others, none of which leaves before
	if err := s.comm.Barrier(); err != nil {
		return err
	}
	return restartError{s.st.held.missing() + " was lost with the ranks that had it: all ranks go back to the newest checkpoint"}
}
