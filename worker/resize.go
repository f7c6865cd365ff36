package worker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
)

// replacedWithin is how long the job waits for new ranks when too few remain for a replica.
const replacedWithin = time.Minute

// tooFew is the error that ends a job with fewer ranks than one replica needs.
type tooFew struct{ error }

func (e tooFew) Unwrap() error { return e.error }

// enough rejects a generation with too few ranks for the model. In generations after the first, it waits before
// failing, because a lost rank may be replaced.
func (s *Session) enough() error {
	shape, needs := s.st.shape(), s.st.coordinates()
	if s.size >= needs {
		return nil
	}
	if s.gen.ID == 1 {
		return tooFew{BadInput(fmt.Errorf("worker.State: %s needs %d ranks, and the job has %d: "+
			"start it with -np %[2]d or more, or divide the model less", shape, needs, s.size))}
	}
	s.Log("%d ranks are left, and %s needs %d: waiting %v for more", s.size, shape, needs, replacedWithin)
	select {
	case <-s.planned:
		return errPlanned
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	case <-s.p.stopped:
		return ErrStopped
	case <-time.After(replacedWithin):
	}
	return tooFew{BadInput(fmt.Errorf("%d ranks are left, and %s needs %d: resume with more, and a --min-np of %[3]d or more", s.size, shape, needs))}
}

// shrinksTooFar saves a checkpoint and fails the job if a planned resize leaves fewer ranks than one model replica
// needs. It is collective.
func (s *Session) shrinksTooFar() error {
	needs := s.st.coordinates()
	if needs == 1 {
		return nil
	}
	s.Waiting(true)
	_, size, err := s.successors()
	if err != nil || size >= needs {
		return err
	}
	then := "nothing is saved without --checkpoint"
	if s.p.saves.Dir != "" {
		if err := s.saveLast(); err != nil {
			return err
		}
		then = fmt.Sprintf("step %d is saved: resume with %d ranks or more", s.st.step, needs)
	}
	return tooFew{BadInput(fmt.Errorf("the job was resized to %d ranks, and %s needs %d: %s", size, s.st.shape(), needs, then))}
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
		next := s.next.Ranks()
		for r, m := range s.gen.Members {
			if _, ok := next[m.ID]; ok {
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

// prepareResize moves the shards of the ranks that are about to leave to those that stay. It is collective.
func (s *Session) prepareResize() error {
	if s.st.store == nil || !s.st.sharded() || s.st.incomplete != "" {
		return nil
	}
	staying, _, err := s.successors()
	if err != nil || len(staying) == 0 || len(staying) == s.size {
		return err
	}
	return s.handOver(staying)
}

// handOver redistributes the shards of the training state before a planned resize, so that the ranks in staying
// hold all of them. It is collective.
func (s *Session) handOver(staying []int) error {
	ranks, err := s.takeCensus()
	if err != nil {
		return err
	}
	store, has := s.st.store, ranks.inventory()
	assignment := mesh.Assign(s.arrange(staying, ranks), store.Layout, has)
	moves, _ := mesh.Moves(has, assignment.Shards) // no rank has left yet, so nothing is lost
	delivery, err := store.Transfer(s.comm, moves, false, s.progressed)
	if err != nil {
		return err
	}
	delivery.Install()
	if err := s.comm.Barrier(); err != nil {
		return err
	}
	if slices.Contains(staying, s.rank) {
		store.Keep(assignment.Of(s.rank))
	}
	return nil
}
