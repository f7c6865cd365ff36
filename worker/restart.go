package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
)

// errTorn ends a process that should broadcast the model's initial values after the job has lost its state, but has
// already overwritten them. The process that replaces it has fresh initial values, and broadcasts those instead.
var errTorn = errors.New("the job's state was lost with the ranks that had it, and there is no checkpoint")

// lostRole is the error for a job without checkpoints that has lost every copy of a part of its state.
type lostRole struct {
	lost   string // a clause that says what was lost
	remedy string
}

func (e lostRole) Error() string {
	return e.lost + ", and there is no checkpoint: " + e.remedy
}

func (e lostRole) Unwrap() error { return checkpoint.ErrNone }

// restart initializes the state from a checkpoint, or else from the initial values of one rank. It is called if no
// rank has any state, or if the given shards were lost. Afterwards each shard is on at least one rank. It is
// collective.
func (r *recovery) restart(ranks *census, lost []mesh.Key) error {
	st := r.st
	st.inherited = false
	if r.gen.Emergency {
		return errEmergencyOver // there is nothing to save
	}
	if ranks.ready() && ranks.step() > 0 {
		if st.coordinates() > 1 && r.p.saves.Dir == "" {
			return lostRole{
				fmt.Sprintf("%s was lost after step %d with all ranks that held it", st.describeShard(lost[0]), ranks.step()),
				"start with --checkpoint DIR, with ranks for a second replica, or with State.SecondCopy",
			}
		}
		r.log("warning: %s was lost with all ranks that held it: all ranks roll back from step %d to the latest checkpoint, "+
			"or to the beginning if there is none", st.describeShard(lost[0]), ranks.step())
	}
	st.source = max(ranks.find(func(peer int) bool { return !ranks.status[peer].Spent }), 0)
	if st.sharded() {
		return r.restartSharded(ranks)
	}
	if r.rank != st.source {
		return nil
	}
	if st.host != nil {
		if err := st.host.Create(); err != nil {
			return err
		}
	}
	if err := r.loader.load(); err != nil {
		return err
	}
	if st.torn {
		return errTorn
	}
	st.ready, st.after.led = true, true // the others adopt its place in the training loop
	if st.store == nil {
		return nil
	}
	return st.store.Create(mesh.ReplicaKey(0))
}

// rollBackLost returns the error that makes all ranks resume from the latest checkpoint, after a Foreign state has
// lost a rank's private part. If there is no checkpoint, the error ends the job, because the survivors no longer
// have their initial values. It is collective.
func (r *recovery) rollBackLost(what control.StateLost) error {
	if r.p.saves.Dir == "" {
		return lostRole{string(what), "start with --checkpoint DIR"}
	}
	to, err := r.dropState()
	switch {
	case err != nil:
		return err
	case to == noCheckpoint:
		return lostRole{string(what), "save sooner with --checkpoint-every"}
	case to == unusableCheckpoint:
		return lostRole{string(what), "none could be read (see the warning)"}
	}
	return restartError{fmt.Sprintf("%s: the job resumes from its checkpoint of step %d", what, to)}
}

// restartSharded initializes a sharded training state from a checkpoint or from the initial values. No rank needs
// memory for the whole state: each creates only its own shards of the model and the optimizer, and the embedding
// table rows that it owns.
func (r *recovery) restartSharded(ranks *census) error {
	st, p := r.st, r.parallel
	trained := st.ready
	st.ready, st.torn, st.cached = false, ranks.status[r.rank].Spent, false
	st.store.Keep(nil)
	if err := r.comm.Barrier(); err != nil { // no rank goes back to an older state while another has the current one
		return err
	}
	if st.coordinates() > 1 { // Take restores the initial values, so any rank can be the source
		st.source = 0
		if err := st.reset(trained); err != nil {
			return err
		}
	}
	for _, shard := range p.assignment.Shards {
		if shard.IsRows() && shard.Holders[0] == r.rank || shard.Coordinate == p.Coordinate && slices.Contains(shard.Holders, r.rank) {
			if err := st.store.Create(shard.Key); err != nil {
				return err
			}
		}
	}
	resumed, err := r.loader.loadSharded()
	from := 0
	if err == nil && !resumed {
		from, err = st.source, r.initializeShards()
	}
	if err != nil {
		return err
	}
	received, err := r.shareProgress(from, slices.Delete(allRanks(r.size), from, from+1))
	st.install(received)
	st.ready, st.after.led = err == nil, r.rank == from
	return err
}

// reset returns a model-parallel state to step 0 and its initial values. It reinitializes the model's weights only
// if trained is set, because they are otherwise unchanged.
func (st *State) reset(trained bool) error {
	bad := st.bad // the limit on rollbacks must survive them
	st.rewind()
	st.bad = bad
	for i, t := range st.Extra {
		copy(t.Data.Bytes, st.initialExtra[i])
	}
	if !trained {
		return nil
	}
	layout, coordinate := st.store.Layout, st.store.Coordinate
	if err := st.take(coordinate); err != nil {
		return err
	}
	return st.setModel(layout, coordinate)
}

// initializeShards fills this rank's newly created shards with initial values, when there is no checkpoint to load.
// The values are broadcast from one data-parallel replica, so that all replicas start out equal. It is collective.
func (r *recovery) initializeShards() error {
	st, p := r.st, r.parallel
	source := p.mesh.Positions[st.source].Replica
	if st.coordinates() > 1 {
		source = 0
	}
	if st.torn && r.rank == st.source {
		return errTorn
	}
	st.torn = st.torn || p.Replica != source
	for i, t := range st.tables {
		st.store.InitializeRows(i, t.Initial)
	}
	// The source's replicated tensors and the backups are sent later, like any shard that a rank lacks.
	st.store.Keep(slices.DeleteFunc(st.store.Keys(), func(k mesh.Key) bool { return !k.IsRows() && (p.spare() || k.IsReplica() && p.Replica != source) }))
	if p.spare() {
		return nil
	}
	if p.Replica == source {
		if err := p.groups.Align(internalTensors(st.model)); err != nil {
			return err
		}
	}
	module := st.store.Module()
	params := slices.Concat(module.With(mesh.ShardOptimizer), module.With(mesh.ShardParameters))
	return st.store.Broadcast(p.groups.Data, params, func(int) int { return source }, false, r.progressed)
}
