package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/sizing"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// roles is the holding of a model that Split and Stages divide. The State has the tensors of one role.
//
// Each role has only its own gradients, so no rank can give another a step that it has missed. Ranks
// therefore keep their sums, and exchange the control word last:
//
//	sums of gradients   over twins and tied stages; passive twins are sent them
//	control word        of all ranks: who receives it knows that all have their sums
//	update              on each rank; one that missed the word does it in the next generation
type roles struct {
	state         *State
	model         Splittable
	settings      Divisible
	parts, stages int
	chunks        int
	accumulate    int      // as it was asked for
	extra         [][]byte // State.Extra before the first step
	second        bool
	resumable     bool // the job keeps checkpoints

	role      int      // that the model has taken, or nobody
	copies    []*State // by role: those that this rank holds beside its model's, else nil
	roster    roster
	catalogue []roleTensors // by role
	team      *team         // of this generation
	pending   []pendingSums // of the step under way, once they are complete
	last      lastUpdate
	lost      string // the role that no rank had when the trajectory began anew
}

// divided reports whether the fields ask for roles.
func (st *State) divided() bool { return st.Split > 1 || st.Stages > 1 }

// checkDivision refuses numbers that mean nothing.
func (st *State) checkDivision() error {
	const most = 1 << 15
	switch {
	case min(st.Split, st.Stages) < 0 || max(st.Split, st.Stages) > most:
		return BadInput(fmt.Errorf("worker.State: Split is %d and Stages %d: want each from 0 (undivided) to %d", st.Split, st.Stages, most))
	case st.divided() && st.Model == nil:
		return BadInput(errors.New("worker.State: Split and Stages divide a Model, and there is none: leave them out"))
	}
	return nil
}

// prepareRoles checks a divided state. Its tensors are made when the rank has a role.
func (st *State) prepareRoles() error {
	r := &roles{state: st, parts: max(st.Split, 1), stages: max(st.Stages, 1), chunks: 1, accumulate: st.Accumulate, second: st.SecondCopy, role: nobody}
	var ok bool
	if r.model, ok = st.Model.(Splittable); !ok {
		return BadInput(fmt.Errorf("worker.State: %s: a %T is not Splittable: build the model of the layers of package nn, or leave that out", r, st.Model))
	}
	if r.settings, ok = st.Optimizer.(Divisible); !ok {
		return BadInput(fmt.Errorf("worker.State: %s: a %T is not Divisible: take another optimizer, such as optimizer.AdamW", r, st.Optimizer))
	}
	_, normed := st.Optimizer.(Normed)
	_, staged := st.Model.(Staged)
	switch {
	case r.stages > 1 && !staged:
		return BadInput(fmt.Errorf("worker.State: %s: a %T is not Staged: build the model of the layers of package nn, or leave that out", r, st.Model))
	case r.parts > 1 && normed:
		return clash("Split", fmt.Sprintf("%T, which needs the norms of whole tensors", st.Optimizer))
	case st.ShardOptimizer:
		return clash(r.String(), "ShardOptimizer")
	case st.Wire != 0 && st.Wire != kernels.Float32:
		return clash(r.String(), "Wire")
	}
	if r.stages > 1 && st.Pipeline == topology.Interleaved {
		r.chunks = 2
	}
	r.copies = make([]*State, r.count())
	for _, t := range st.Extra {
		r.extra = append(r.extra, slices.Clone(t.Data.Bytes))
	}
	st.roles, st.all, st.Accumulate = r, []Tensor{}, max(st.Accumulate, 1)
	return st.hold(r, r.String())
}

// String is the division as a program writes it.
func (r *roles) String() string {
	switch {
	case r.stages == 1:
		return fmt.Sprintf("Split %d", r.parts)
	case r.parts == 1:
		return fmt.Sprintf("Stages %d", r.stages)
	}
	return fmt.Sprintf("Split %d × Stages %d", r.parts, r.stages)
}

// count is how many roles there are, and so how many ranks a replica has.
func (r *roles) count() int { return r.parts * r.stages }

// numbered is the role with a number.
func (r *roles) numbered(role int) Role {
	return Role{Part: role % r.parts, Parts: r.parts, Stage: role / r.parts, Stages: r.stages, Chunks: r.chunks}
}

// take gives the model a role, with initial values and an optimizer before its first step.
func (r *roles) take(st *State, role int) error {
	st.ready, r.role = false, nobody
	st.all, st.model, st.optimizer, st.average, st.best, st.Optimizer = []Tensor{}, nil, nil, nil, nil, r.settings.Another()
	if err := r.model.Take(r.numbered(role)); err != nil {
		return BadInput(fmt.Errorf("worker.State: %s: %w", r, err))
	}
	if len(sparseParams(st.Model)) > 0 {
		return clash(r.String(), "an Embedding that is Sparse")
	}
	if err := st.furnish(); err != nil {
		return err
	}
	r.role = role
	return nil
}

// microBatches is State.Accumulate for a replica's share of so many rows.
func (r *roles) microBatches(rows int) int { return sizing.MicroBatches(r.accumulate, r.stages, rows) }

func (r *roles) layout() string {
	st := r.state
	text := fmt.Sprintf("%s, pipeline %v, Accumulate %d, SecondCopy %v, buckets of %d bytes\n", r, st.Pipeline, r.accumulate, r.second, st.BucketBytes)
	for _, t := range st.common() {
		text += fmt.Sprintf("%s %v%v\n", t.Name, t.Data.Type, t.Shape)
	}
	return text
}

// missing is nothing, because join has gone back to a checkpoint already.
func (r *roles) missing() string { return "" }

// common is the tensors that all roles have alike.
func (st *State) common() []Tensor { return extra(slices.Concat(st.Extra, st.validated)) }

// without is the state's tensors but those.
func (st *State) without(those []Tensor) []Tensor {
	return slices.DeleteFunc(slices.Clone(st.all), func(t Tensor) bool {
		return slices.ContainsFunc(those, func(o Tensor) bool { return o.Name == t.Name })
	})
}

// seconds are the states of other roles that this rank holds; some are nil.
func (st *State) seconds() []*State {
	if st.roles == nil {
		return nil
	}
	return st.roles.copies
}

// Role is what this rank holds of the model in this generation: the zero Role without Split and Stages.
func (s *Session) Role() Role {
	if s.team == nil {
		return Role{}
	}
	return s.team.role
}

// Replica says which of how many shares of a batch this rank computes. Without Split and Stages these are
// Rank and Size. A spare computes none: its number is that of the replicas.
func (s *Session) Replica() (number, replicas int) {
	if s.team == nil {
		return s.rank, s.size
	}
	return s.team.replica, s.team.replicas
}

// replicas is how many shares a batch has.
func (s *Session) replicas() int {
	_, n := s.Replica()
	return n
}

// twins are the ranks that add up their gradients with this one's.
func (s *Session) twins() *collective.Comm {
	if s.team == nil {
		return s.comm
	}
	return s.team.twins
}
