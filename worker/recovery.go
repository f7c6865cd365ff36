package worker

import (
	"cmp"
	"errors"

	"github.com/gorun-ml/gorun/worker/internal/input"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/segment"
)

// A recovery redistributes the training state when the ranks change, and rolls it back if it is lost or not finite.
type recovery struct {
	*rankGroup
	p        *process
	st       *State
	parallel *parallelism
	saving   *checkpointer
	loader   *loader
	reporter *reporter
}

// synchronize gives each rank its part of the newest training state. It runs whenever the set of ranks changes:
// when the job has just started, has lost a rank or was resized. Its stages are the same for every kind of
// parallelism:
//
//	census     the ranks all-gather their step numbers and the lists of shards that they hold
//	catch up   ranks that are behind get the counters of an up-to-date rank, and apply the missed step if they can
//	arrange    each rank gets a position on the device mesh
//	plan       mesh.Assign and mesh.Moves decide which shards are sent to which ranks
//	restart    only if a shard is on no rank: all ranks load a checkpoint or the initial values
//	transfer   the shards are sent, and after a barrier the ranks drop those that they no longer need
//
// A step is applied only after all ranks have contributed to it, so the survivors of a failure differ by at most
// one step. Recovery may itself be interrupted at any point. A rank's counters and shards change together, so each
// rank is always at exactly one step. It is collective.
func (r *recovery) synchronize() error {
	st := r.st
	if !st.ready && st.store != nil {
		st.store.Keep(nil)
	}
	ranks, err := r.takeCensus()
	if err != nil {
		return err
	}
	st.source, st.inherited, st.incomplete = ranks.leader, ranks.ready(), ""
	if st.host != nil {
		if err := r.joinHost(); err != nil {
			return err
		}
	}
	received, err := r.catchUp(ranks)
	if err == nil && st.store != nil {
		err = r.joinMesh(ranks)
	}
	if err != nil {
		return err
	}
	moves, lost := r.planMoves(ranks)
	if !ranks.ready() || len(lost) > 0 && !r.keepsWeights(ranks, lost) {
		if err := r.restart(ranks, lost); err != nil {
			return err
		}
		if ranks, err = r.takeCensus(); err != nil {
			return err
		}
		if received, err = r.catchUp(ranks); err != nil {
			return err
		}
		moves, _ = r.planMoves(ranks)
	}
	if st.store == nil { // the progress is the whole state
		st.install(received)
		st.torn = false
		return nil
	}
	return r.transfer(ranks, moves, received)
}

// catchUp sends the step counters and other replicated state (see progress) of the newest step to the ranks that
// are behind. A rank that still has that step's summed gradients applies them, and is then up to date. On any other
// rank that is behind, catchUp returns the received state, which the caller installs once the rank's shards have
// arrived. It is collective.
func (r *recovery) catchUp(ranks *census) (*progress, error) {
	st := r.st
	if !ranks.ready() {
		return nil, nil
	}
	current, factor := ranks.current(r.rank), st.record.factor()
	if current { // ranks may have seen different generations without steps, so their positions can differ
		st.position, st.after.stage = input.PositionFromWords(ranks.status[ranks.leader].Position[:]), ranks.stage()
	}
	p, err := r.shareProgress(ranks.leader, ranks.followers())
	if err != nil {
		return nil, err
	}
	switch {
	case p == nil:
	case current: // this rank has missed the results of the last validation
		st.installValidation(p)
		r.reporter.logValidation(factor)
		err = st.keepIfBest()
	case ranks.rollsForward(r.rank):
		st.install(p)
		err = errors.Join(st.updateShards(st.last), st.updateAverage(), st.keepIfBest())
	case st.sharded() && st.ready: // its shards are outdated, and may not all be replaced
		st.ready, st.torn = false, true
		st.store.Keep(nil)
		return p, nil
	default:
		return p, nil
	}
	st.pending = pendingUpdate{}
	return nil, err
}

// planMoves decides which ranks should hold each shard of the training state. It returns the transfers that are
// needed to get the shards there, and the shards that no rank has.
func (r *recovery) planMoves(ranks *census) (moves []mesh.Move, lost []mesh.Key) {
	if r.st.store == nil {
		return nil, nil
	}
	has := ranks.inventory()
	r.parallel.assignment = mesh.Assign(r.parallel.mesh, r.st.store.Layout, has)
	return mesh.Moves(has, r.parallel.assignment.Shards)
}

// keepsWeights reports whether the lost shards hold only optimizer state, while some rank still has all weights. If
// so, it marks the state as incomplete. Such a job can still save its model, and is rolled back to a checkpoint
// only if it has more steps to train.
func (r *recovery) keepsWeights(ranks *census, lost []mesh.Key) bool {
	if !r.st.sharded() || r.st.partitioned() || ranks.step() == 0 || lost[0].IsReplica() || ranks.cache() < 0 {
		return false
	}
	r.st.incomplete = r.st.describeShard(lost[0])
	return true
}

// cache returns a rank that has a full copy of the newest step's weights, including those that other ranks update
// under a sharded optimizer. It returns -1 if there is none.
func (c *census) cache() int {
	return c.find(func(r int) bool { return c.current(r) && c.status[r].Cached })
}

// rollBackIncomplete is called if optimizer state was lost. Unless the job has already applied the given total
// number of steps, it returns an error that makes all ranks restart from a checkpoint. It is collective.
func (r *recovery) rollBackIncomplete(steps int) error {
	if r.st.step >= steps {
		return nil
	}
	r.st.ready, r.st.torn = false, true // set before the barrier, so that it holds even if another rank fails
	if err := r.comm.Barrier(); err != nil {
		return err
	}
	return restartError{r.st.incomplete + " was lost with the ranks that held it: all ranks roll back to the latest checkpoint"}
}

// transfer sends shards of the training state between ranks, as listed in moves. It then installs the shards that
// this rank has received, together with the step counters and other replicated state in received. It is collective.
func (r *recovery) transfer(ranks *census, moves []mesh.Move, received *progress) (err error) {
	st := r.st
	var shared *segment.Segment
	if st.host != nil {
		if shared, err = st.host.Transfer(ranks.leader, ranks.current); err != nil {
			return err
		}
	}
	// The sender may be lost in the middle. A rank with an older copy of the whole state keeps it until then. So does
	// a rank with initial values, unless a second rank has the state: a second copy would dominate the recovery time.
	backedUp := ranks.find(func(peer int) bool { return peer != ranks.leader && ranks.current(peer) }) >= 0
	staged := !st.sharded() && (st.ready || !backedUp && !st.torn)
	st.torn = st.torn || received != nil && !staged
	delivery, err := st.store.Transfer(r.comm, moves, staged, r.progressed)
	if err != nil {
		return errors.Join(err, shared.Close())
	}
	if st.host != nil {
		if err := st.host.Adopt(shared); err != nil {
			return err
		}
	}
	delivery.Install()
	st.install(received)
	if st.sharded() {
		if err := r.finishTransfer(ranks); err != nil {
			return err
		}
	}
	st.torn = false
	if st.host != nil && st.bestIsCurrent() { // the host may have missed the results of the last validation
		return cmp.Or(st.host.KeepBest(st.evaluated()), st.host.Interrupted())
	}
	return nil
}

// finishTransfer finishes redistributing a sharded state. It waits until all ranks have their shards, and drops the
// shards that are no longer assigned to this rank. With a sharded optimizer, it then refreshes this rank's copy of
// the weights that other ranks update. It is collective.
func (r *recovery) finishTransfer(ranks *census) error {
	st, p := r.st, r.parallel
	if err := r.comm.Barrier(); err != nil {
		return err
	}
	st.store.Keep(p.assignment.Of(r.rank))
	st.store.Release()
	from := func(param int) int { return p.assignment.Owners[p.Coordinate][param] }
	if cache := ranks.cache(); st.incomplete != "" {
		from = func(int) int { return cache }
	}
	if p.groups.Data.Size() > 2 || st.incomplete != "" { // two peers both hold all shards
		if err := st.store.Broadcast(p.groups.Data, st.store.Module().With(mesh.ShardOptimizer), from, true, r.progressed); err != nil {
			return err
		}
	}
	st.cached = !p.spare()
	return nil
}
