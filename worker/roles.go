package worker

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
)

// roles is the partitioning for tensor and pipeline parallelism. The State holds the tensors of one role, that is,
// one mesh coordinate.
//
// Each role has only its own gradients, so a rank that missed a step cannot get the result from another role. Each
// rank therefore keeps its summed gradients, and the controlVector is all-reduced only after them. In the diagram,
// tied stages are those that share a tensor, and a passive peer is a rank that applies updates without computing
// samples:
//
//	gradient sums    over data-parallel peers and tied stages; also sent to passive peers
//	control vector   over all ranks; receiving it proves that all ranks have their sums
//	update           local; a rank that missed the control vector does it in the next generation
type roles struct {
	state         *State
	model         Splittable
	settings      ShardableOptimizer
	parts, stages int
	chunks        int
	accumulate    int      // as set by the program
	extra         [][]byte // State.Extra before the first step
	second        bool
	resumable     bool // the job keeps checkpoints

	role       int      // the model's current role, or nobody
	copies     []*State // by role: backups held by this rank, or nil
	assignment roleAssignment
	catalogue  []roleTensors // by role
	groups     *meshGroups   // of this generation
	pending    []pendingSums // of the current step, once complete
	last       lastUpdate
	lost       string // the role whose loss forced a restart
}

// divided reports whether tensor parallelism (Split) or pipeline parallelism (Stages) is in use.
func (st *State) divided() bool { return st.Split > 1 || st.Stages > 1 }

// checkDivision validates Split and Stages.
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

// prepareRoles validates a model-parallel state. Its tensors are created once the rank has a role.
func (st *State) prepareRoles() error {
	r := &roles{state: st, parts: max(st.Split, 1), stages: max(st.Stages, 1), chunks: 1, accumulate: st.Accumulate, second: st.SecondCopy, role: nobody}
	var ok bool
	if r.model, ok = st.Model.(Splittable); !ok {
		return BadInput(fmt.Errorf("worker.State: %s: a %T is not Splittable: build the model from package nn's layers, or remove the setting", r, st.Model))
	}
	if r.settings, ok = st.Optimizer.(ShardableOptimizer); !ok {
		return BadInput(fmt.Errorf("worker.State: %s: a %T is not a ShardableOptimizer: use another optimizer, such as optimizer.AdamW", r, st.Optimizer))
	}
	_, normed := st.Optimizer.(NormBasedOptimizer)
	_, staged := st.Model.(PipelineModel)
	switch {
	case r.stages > 1 && !staged:
		return BadInput(fmt.Errorf("worker.State: %s: a %T is not a PipelineModel: build the model from package nn's layers, or remove the setting", r, st.Model))
	case r.parts > 1 && normed:
		return incompatible("Split", fmt.Sprintf("%T, which needs the norms of whole tensors", st.Optimizer))
	case st.ShardOptimizer:
		return incompatible(r.String(), "ShardOptimizer")
	case st.Wire != 0 && st.Wire != kernels.Float32:
		return incompatible(r.String(), "Wire")
	}
	if r.stages > 1 && st.Pipeline == topology.Interleaved {
		r.chunks = 2
	}
	r.copies = make([]*State, r.count())
	for _, t := range st.Extra {
		r.extra = append(r.extra, slices.Clone(t.Data.Bytes))
	}
	st.roles, st.all, st.Accumulate = r, []Tensor{}, max(st.Accumulate, 1)
	return st.setPartitioning(r, r.String())
}

// String formats the configuration with the State's field names.
func (r *roles) String() string {
	switch {
	case r.stages == 1:
		return fmt.Sprintf("Split %d", r.parts)
	case r.parts == 1:
		return fmt.Sprintf("Stages %d", r.stages)
	}
	return fmt.Sprintf("Split %d × Stages %d", r.parts, r.stages)
}

// count returns the number of mesh coordinates (roles), which is the number of ranks per model replica.
func (r *roles) count() int { return r.parts * r.stages }

// numbered returns the Role for a role number, which is stage × tensor-parallel degree + shard index.
func (r *roles) numbered(role int) Role {
	return Role{Part: role % r.parts, Parts: r.parts, Stage: role / r.parts, Stages: r.stages, Chunks: r.chunks}
}

// take reduces the model to its shard for the given role (mesh coordinate), with initial values and a fresh
// optimizer.
func (r *roles) take(st *State, role int) error {
	st.ready, r.role = false, nobody
	st.all, st.model, st.optimizer, st.average, st.best, st.Optimizer = []Tensor{}, nil, nil, nil, nil, r.settings.Another()
	if err := r.model.Take(r.numbered(role)); err != nil {
		return BadInput(fmt.Errorf("worker.State: %s: %w", r, err))
	}
	if len(sparseParams(st.Model)) > 0 {
		return incompatible(r.String(), "an Embedding that is Sparse")
	}
	if err := st.initTensors(); err != nil {
		return err
	}
	r.role = role
	return nil
}

// microBatches returns the number of micro-batches per step for a per-replica batch with the given number of rows.
func (r *roles) microBatches(rows int) int { return sizing.MicroBatches(r.accumulate, r.stages, rows) }

func (r *roles) layout() string {
	st := r.state
	text := fmt.Sprintf("%s, pipeline %v, Accumulate %d, SecondCopy %v, buckets of %d bytes\n", r, st.Pipeline, r.accumulate, r.second, st.BucketBytes)
	for _, t := range st.common() {
		text += fmt.Sprintf("%s %v%v\n", t.Name, t.Data.Type, t.Shape)
	}
	return text
}

// missing names the part of the state that no rank holds. It always returns "" (none), because roles.join has
// already recovered from such a loss by rolling back to a checkpoint.
func (r *roles) missing() string { return "" }

// common returns the tensors that every rank of a model-parallel job holds: State.Extra and the validation record.
func (st *State) common() []Tensor { return extra(slices.Concat(st.Extra, st.validated)) }

// without returns the state's tensors except the given ones.
func (st *State) without(those []Tensor) []Tensor {
	return slices.DeleteFunc(slices.Clone(st.all), func(t Tensor) bool {
		return slices.ContainsFunc(those, func(o Tensor) bool { return o.Name == t.Name })
	})
}

// backups returns the copies of other mesh coordinates' states that this rank keeps, indexed by role. Entries may
// be nil.
func (st *State) backups() []*State {
	if st.roles == nil {
		return nil
	}
	return st.roles.copies
}

// Role returns the part of the model that this rank holds in this generation. Without Split and Stages it is the
// zero Role.
func (s *Session) Role() Role {
	if s.groups == nil {
		return Role{}
	}
	return s.groups.role
}

// Replica returns this rank's data-parallel index and the number of replicas. Without Split and Stages they equal
// Rank and Size. A spare rank computes no samples, and its number equals replicas.
func (s *Session) Replica() (number, replicas int) {
	if s.groups == nil {
		return s.rank, s.size
	}
	return s.groups.replica, s.groups.replicas
}

// replicas returns the data-parallel degree.
func (s *Session) replicas() int {
	_, n := s.Replica()
	return n
}

// dataParallel returns the communicator over which this rank's gradients are summed.
func (s *Session) dataParallel() *collective.Comm {
	if s.groups == nil {
		return s.comm
	}
	return s.groups.dataParallel
}
