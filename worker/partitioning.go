package worker

import (
	"fmt"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// A partitioning manages state that is not replicated on all ranks. A State has at most one. Its methods are hooks
// for the points at which such state needs more than a broadcast and an optimizer step.
type partitioning interface {
	// layout returns lines of text that must be identical on all ranks.
	layout() string
	// join brings all ranks to the latest state, which rank from has, at the start of a generation. It is
	// collective. State.joinReplicated does the same for replicated state.
	join(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) error
	// initStepper finishes setting up a stepper whose buckets are allocated.
	initStepper(x *stepper) error
	// apply replaces the optimizer step.
	apply(x *stepper, rate, factor float64) error
	// handOver sends state that only departing ranks hold to the remaining ranks. It is collective.
	handOver(c *collective.Comm, staying []int) error
	// missing names state that no rank holds any more, or returns "". The result is the same on all ranks.
	missing() string
}

// A customSaver is a partitioning that adds its own full tensors to checkpoints. A partitioning that implements
// shardHolder does not need to, because checkpoints reassemble its tensors from their shards.
type customSaver interface {
	// shard returns the data that a rank writes to a checkpoint.
	shard(st *State, rank, ranks int) (*checkpoint.Shard, error)
	// restore loads the tensors of a checkpoint.
	restore(st *State, got []checkpoint.Tensor) error
}

// setPartitioning sets the state's partitioning. The argument field is the name of the State field that requested
// it.
func (st *State) setPartitioning(h partitioning, field string) error {
	if st.held != nil {
		return incompatible(st.heldBy, field)
	}
	st.held, st.heldBy = h, field
	return nil
}

// incompatible returns the error for two features that cannot be combined.
func incompatible(a, b string) error {
	return BadInput(fmt.Errorf("worker.State: %s cannot be combined with %s: remove one of them", a, b))
}

// gone reports whether a shard of a partitioned state was lost with all ranks that held it.
func (st *State) gone() bool { return st.held != nil && st.held.missing() != "" }

// shard returns the given rank's share of the state, which that rank writes to a checkpoint.
func (st *State) shard(rank, ranks int) (*checkpoint.Shard, error) {
	if h, ok := st.held.(customSaver); ok {
		return h.shard(st, rank, ranks)
	}
	return checkpoint.Cut(st.tensors(), checkpoint.Own{}, rank, ranks)
}

// successors returns, on all ranks, the current ranks that stay in the job after a planned resize, and the job's
// new size. It is collective.
func (s *Session) successors() (staying []int, size int, err error) {
	knows := []int64{-1} // a rank that knows the planned generation
	select {
	case <-s.planned:
		knows[0] = int64(s.rank)
	default:
	}
	if err := s.comm.AllReduce(kernels.Of(knows), kernels.Max); err != nil {
		return nil, 0, err
	}
	stays := make([]int32, s.size+1) // the last element is the size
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

// handOver sends state that only departing ranks hold to the remaining ranks. It is collective.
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

// restartIncomplete rolls all ranks back to a checkpoint after part of the state was lost, unless no steps remain.
// It is collective.
func (s *Session) restartIncomplete(steps int) error {
	if s.st.step >= steps {
		return nil
	}
	s.st.ready, s.st.torn = false, true // set before the barrier, so that it holds even if another rank fails
	if err := s.comm.Barrier(); err != nil {
		return err
	}
	return restartError{s.st.held.missing() + " was lost with the ranks that held it: all ranks roll back to the latest checkpoint"}
}
