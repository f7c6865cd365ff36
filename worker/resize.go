package worker

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
)

// replacedWithin is how long the job waits for new ranks when too few remain for a replica.
const replacedWithin = time.Minute

// tooFew is the error that ends a job with fewer ranks than one replica needs.
type tooFew struct{ error }

func (e tooFew) Unwrap() error { return e.error }

// A resizer prepares the ranks for a planned change of their number.
type resizer struct {
	*rankGroup
	p        *process
	st       *State
	saving   *checkpointer
	recovery *recovery
	planned  <-chan struct{}        // closed when a planned next generation is announced
	next     *rendezvous.Generation // that generation, once planned is closed
}

// requireRanks rejects a generation with too few ranks for the model. In generations after the first, it waits before
// failing, because a lost rank may be replaced.
func (r *resizer) requireRanks() error {
	shape, needs := r.st.shape(), r.st.coordinates()
	if r.size >= needs {
		return nil
	}
	if r.gen.ID == 1 {
		return tooFew{BadInput(fmt.Errorf("worker.State: %s needs %d ranks, and the job has %d: "+
			"start it with -np %[2]d or more, or divide the model less", shape, needs, r.size))}
	}
	r.log("%d ranks are left, and %s needs %d: waiting %v for more", r.size, shape, needs, replacedWithin)
	select {
	case <-r.planned:
		return errPlanned
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	case <-r.p.stopped:
		return ErrStopped
	case <-time.After(replacedWithin):
	}
	return tooFew{BadInput(fmt.Errorf("%d ranks are left, and %s needs %d: resume with more, and a --min-np of %[3]d or more", r.size, shape, needs))}
}

// checkNewSize saves a checkpoint and fails the job if a planned resize leaves fewer ranks than one model replica
// needs. It is collective.
func (r *resizer) checkNewSize() error {
	needs := r.st.coordinates()
	if needs == 1 {
		return nil
	}
	r.waiting(true)
	_, size, err := r.successors()
	if err != nil || size >= needs {
		return err
	}
	then := "nothing is saved without --checkpoint"
	if r.p.saves.Dir != "" {
		if err := r.saving.saveLast(); err != nil {
			return err
		}
		then = fmt.Sprintf("step %d is saved: resume with %d ranks or more", r.st.step, needs)
	}
	return tooFew{BadInput(fmt.Errorf("the job was resized to %d ranks, and %s needs %d: %s", size, r.st.shape(), needs, then))}
}

// successors returns, on all ranks, the current ranks that stay in the job after a planned resize, and the job's
// new size. It is collective.
func (r *resizer) successors() (staying []int, size int, err error) {
	knows := []int64{-1} // a rank that knows the planned generation
	select {
	case <-r.planned:
		knows[0] = int64(r.rank)
	default:
	}
	if err := r.comm.AllReduce(kernels.Of(knows), kernels.Max); err != nil {
		return nil, 0, err
	}
	stays := make([]int32, r.size+1) // the last element is the size
	if int(knows[0]) == r.rank {
		next := r.next.Ranks()
		for peer, m := range r.gen.Members {
			if _, ok := next[m.ID]; ok {
				stays[peer] = 1
			}
		}
		stays[r.size] = int32(len(r.next.Members))
	}
	if err := r.comm.Broadcast(kernels.Of(stays), int(knows[0])); err != nil {
		return nil, 0, err
	}
	for peer, yes := range stays[:r.size] {
		if yes != 0 {
			staying = append(staying, peer)
		}
	}
	return staying, int(stays[r.size]), nil
}

// prepare moves the shards of the ranks that are about to leave to those that stay. It is collective.
func (r *resizer) prepare() error {
	if r.st.store == nil || !r.st.sharded() || r.st.incomplete != "" {
		return nil
	}
	staying, _, err := r.successors()
	if err != nil || len(staying) == 0 || len(staying) == r.size {
		return err
	}
	return r.recovery.handOver(staying)
}

// handOver redistributes the shards of the training state before a planned resize, so that the ranks in staying
// hold all of them. It is collective.
func (r *recovery) handOver(staying []int) error {
	ranks, err := r.takeCensus()
	if err != nil {
		return err
	}
	store, has := r.st.store, ranks.inventory()
	assignment := mesh.Assign(r.arrange(staying, ranks), store.Layout, has)
	moves, _ := mesh.Moves(has, assignment.Shards) // no rank has left yet, so nothing is lost
	delivery, err := store.Transfer(r.comm, moves, false, r.progressed)
	if err != nil {
		return err
	}
	delivery.Install()
	if err := r.comm.Barrier(); err != nil {
		return err
	}
	if slices.Contains(staying, r.rank) {
		store.Keep(assignment.Of(r.rank))
	}
	return nil
}

// jobEnded is called if a resize is announced after this rank has finished training. It waits for the launcher's
// decision. It reports whether the job has ended because all ranks finished, in which case the resize does not
// happen.
func (r *resizer) jobEnded() bool {
	ctx, cancel := context.WithTimeout(r.ctx, endNews)
	defer cancel()
	if r.p.fixed { // this rank cannot join that generation, so wait without a timeout
		ctx = r.ctx
	}
	g, err := r.p.job.Watch(ctx, r.next.ID)
	if err != nil || !g.Done {
		return false
	}
	*r.next = g
	return true
}
