package worker

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/embedding"
	"github.com/gorun-ml/gorun/worker/internal/fsdp"
	"github.com/gorun-ml/gorun/worker/internal/groups"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/pipeline"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// parallelism holds a rank's position on the device mesh for one generation (a period with a fixed set of ranks).
// It also holds the process groups and the pipeline, FSDP and embedding helpers through which the forward and
// backward passes communicate with other ranks. It is zero if the State has no Model.
type parallelism struct {
	mesh.Position
	mesh       *mesh.Mesh
	assignment *mesh.Assignment
	groups     *groups.Groups
	stage      *pipeline.Stage   // nil without Stages, and on a spare
	fsdp       *fsdp.Runner      // nil without ShardParameters, and on a spare
	tables     *embedding.Tables // nil without row-sharded tables
}

// spare reports whether this rank is left over after forming complete replicas, and so computes nothing.
func (p *parallelism) spare() bool { return p.mesh != nil && p.Replica == len(p.mesh.Replicas) }

// scores reports whether this rank is the one that counts the loss and the metrics for its model replica. That is
// the first tensor-parallel shard of the last pipeline stage.
func (p *parallelism) scores() bool {
	return p.mesh == nil || !p.spare() && p.Coordinate == p.mesh.Size()-p.mesh.Parts
}

// Role returns the tensor-parallel shard and the pipeline stage that this rank holds in this session. It returns
// the zero Role, which means the whole model, unless [State.Split] or [State.Stages] enables model parallelism.
func (s *Session) Role() Role {
	if s.parallel.mesh == nil || s.st.coordinates() == 1 {
		return Role{}
	}
	return s.st.role(s.parallel.Coordinate)
}

// role converts a mesh coordinate, which is a rank's index within its model replica, to a tensor-parallel shard and
// a pipeline stage.
func (st *State) role(coordinate int) Role {
	s := st.settings()
	r := Role{Part: coordinate % s.Parts, Parts: s.Parts, Stage: coordinate / s.Parts, Stages: s.Stages, Chunks: 1}
	if s.Stages > 1 && st.Pipeline == topology.Interleaved {
		r.Chunks = 2
	}
	return r
}

// Replica returns this rank's data-parallel index (number) and the data-parallel degree (replicas). Without tensor
// or pipeline parallelism they equal Rank and Size. A rank that is left over after forming complete model replicas
// is a spare: it computes no samples, and its number equals replicas.
func (s *Session) Replica() (number, replicas int) {
	if s.parallel.mesh == nil {
		return s.rank, s.size
	}
	return s.parallel.Replica, len(s.parallel.mesh.Replicas)
}

// replicas returns the data-parallel degree.
func (s *Session) replicas() int {
	_, n := s.Replica()
	return n
}

// microBatchesFor returns the number of micro-batches per step, if a replica has the given number of samples.
func (st *State) microBatchesFor(rows int) int {
	if st.coordinates() == 1 {
		return max(st.Accumulate, 1)
	}
	return sizing.MicroBatches(st.Accumulate, max(st.Stages, 1), rows)
}

// lanes returns the number of collectives that a session must be able to run concurrently, each on its own
// collective.Lane. Lookups in row-sharded embedding tables need an extra one, because they overlap with the forward
// and backward passes.
func (st *State) lanes() int {
	if len(st.tables) > 0 {
		return lanes + 1
	}
	return lanes
}

// arrange returns a device mesh of the ranks in members. If possible, each rank keeps the tensor-parallel shard and
// pipeline stage that it currently holds according to ranks.
func (r *recovery) arrange(members []int, ranks *census) *mesh.Mesh {
	current := make([]int, r.size)
	for peer, status := range ranks.status {
		current[peer] = int(status.Coordinate)
	}
	return mesh.Arrange(r.st.settings().Shape, members, current, r.comm.World().Hosts, r.st.SecondCopy)
}

// joinMesh arranges all ranks on a device mesh, shrinks this rank's model to its tensor-parallel shard and pipeline
// stage, and opens the rank's process groups. It is collective.
func (r *recovery) joinMesh(ranks *census) (err error) {
	st, p := r.st, r.parallel
	p.mesh = r.arrange(allRanks(r.size), ranks)
	p.Position = p.mesh.Positions[r.rank]
	if st.coordinates() > 1 {
		moves := !st.ready || st.store.Coordinate != p.Coordinate
		if moves {
			if err := st.take(p.Coordinate); err != nil {
				return err
			}
		}
		layout, err := r.exchangeModules()
		if err == nil && moves {
			err = st.setModel(layout, p.Coordinate)
		}
		if err != nil {
			return err
		}
	}
	p.groups, err = groups.Open(r.comm, p.mesh, st.store.Layout)
	return err
}

func allRanks(n int) []int {
	ranks := make([]int, n)
	for r := range ranks {
		ranks[r] = r
	}
	return ranks
}

// take shrinks the model to the tensor-parallel shard and pipeline stage of the given mesh coordinate, and resets
// it to its initial values. The shards of training state in st.store are kept. setModel must be called next.
func (st *State) take(coordinate int) error {
	st.store.DetachModel()
	st.all, st.model, st.optimizer, st.average, st.best = st.common(), nil, nil, nil, nil
	if err := st.Model.(Splittable).Take(st.role(coordinate)); err != nil {
		return BadInput(fmt.Errorf("worker.State: %s: %w", st.shape(), err))
	}
	return nil
}

// exchangeModules all-gathers descriptions of the tensors in each rank's part of the model, and returns the
// resulting layout of the whole model. It fails if data-parallel peers have different tensors, or if the frozen
// weights differ. It is collective.
func (r *recovery) exchangeModules() (*mesh.Layout, error) {
	own, err := r.st.describeModel()
	if err != nil {
		return nil, err
	}
	kinds, kindOf, err := shardstore.Exchange(r.comm, own)
	if err != nil {
		return nil, err
	}
	m := r.parallel.mesh
	for rank, at := range m.Positions {
		if first := m.Replicas[0][at.Coordinate]; kindOf[rank] != kindOf[first] {
			return nil, disagreement{rank, fmt.Errorf("ranks %d and %d have different tensors for %v: start all ranks with the same program and flags",
				rank, first, r.st.role(at.Coordinate))}
		}
	}
	var modules []mesh.Module
	for _, rank := range m.Replicas[0] {
		module := kinds[kindOf[rank]]
		module.Tensors = slices.Clone(module.Tensors) // coordinates may look alike, but each has its own placement
		modules = append(modules, module)
		if module.Base != modules[0].Base {
			return nil, disagreement{rank, fmt.Errorf("ranks %d and %d have different frozen weights: start all ranks with the same model and revision",
				rank, m.Replicas[0][0])}
		}
	}
	return r.st.place(modules)
}

// connectModel sets up the communication that the forward and backward passes need for row-sharded embedding
// tables, FSDP, and tensor and pipeline parallelism. This rank must already hold its shards. It is collective.
func (s *Session) connectModel() (err error) {
	st, p := s.st, &s.parallel
	if spares := s.size % st.coordinates(); spares > 0 {
		s.Log("note: %s takes ranks in groups of %d, so %d of %d are spares: they take no samples, and keep a copy of a role",
			st.shape(), st.coordinates(), spares, s.size)
	}
	if len(st.tables) > 0 {
		c := embedding.Config{Store: st.store, Rank: s.rank, Slots: p.assignment.Slots, Lane: s.comm.Lane(lanes), Silent: s.Role().Part > 0, Activity: &s.p.doing}
		if !p.spare() {
			c.Model = st.Model.(HasEmbeddingTables)
		}
		p.tables = embedding.New(c)
	}
	if st.ShardParameters && !p.spare() {
		p.fsdp = fsdp.New(fsdp.Config{
			Store: st.store, Peers: p.groups.Data, Owners: p.assignment.Owners[p.Coordinate], GroupBytes: s.net.bucketLimits().Rest,
			Memory: s.p.buckets, Activity: &s.p.doing,
		})
	}
	if st.ShardParameters {
		st.runSharded = s.runSharded
	}
	if p.groups.Tensor != nil {
		st.Model.(Splittable).SumParts(func(x []float32) error { return s.sumInPass(p.groups.Tensor, x) })
	}
	if p.groups.Pipeline != nil {
		p.stage, err = pipeline.Open(p.groups.Pipeline, st.Model.(PipelineModel), s.Role().Chunks, st.microBatchesFor(math.MaxInt), &s.p.doing)
	}
	return err
}

// disconnectModel undoes joinMesh and connectModel. The session's transport must be closed.
func (p *parallelism) disconnectModel(st *State) (err error) {
	st.runSharded = nil
	if p.groups == nil {
		return nil
	}
	if p.groups.Tensor != nil {
		st.Model.(Splittable).SumParts(nil)
	}
	if p.stage != nil {
		err = p.stage.Close()
	}
	if p.fsdp != nil {
		err = errors.Join(err, p.fsdp.Close())
	}
	return errors.Join(err, p.groups.Close())
}

var errNoParameters = BadInput(errors.New("with ShardParameters no rank has all parameters: " +
	"use Session.Evaluate, or call the model on rank 0 after the loop over Steps"))

// borrow runs a forward or backward pass under FSDP, gathering each parameter when the pass needs it. It is the
// callback that is passed to ShardableModel.Borrow, and fails outside a session.
func (st *State) borrow(pass Loan) error {
	if st.runSharded == nil {
		return errNoParameters
	}
	return st.runSharded(pass)
}

// runSharded runs a forward or backward pass under FSDP, gathering each parameter when the pass needs it. It fails
// if the program has called the model directly instead of through the Session.
func (s *Session) runSharded(pass Loan) error {
	if !s.whole.working || s.parallel.fsdp == nil {
		return errNoParameters
	}
	return s.parallel.fsdp.Run(pass, func() (uses []fsdp.Use) {
		for _, u := range pass.Uses() {
			uses = append(uses, fsdp.Use(u))
		}
		return uses
	})
}

// sumInPass all-reduces x during a forward or backward pass, for tensor parallelism or synchronized batch
// normalization. It may overlap with the all-reduces of gradient buckets, which use separate channels (see
// collective.Lane).
func (s *Session) sumInPass(c *collective.Comm, x []float32) error {
	if s.stepper != nil && s.stepper.inPass {
		s.stepper.timings.Record(steptime.Compute)
		defer s.stepper.timings.Record(steptime.Comm)
	}
	s.p.doing.Set(steptime.Waits)
	defer s.p.doing.Set(steptime.Works)
	return c.AllReduce(kernels.Of(x), kernels.Sum)
}

// heldShards returns the shards that this rank holds, so that the launcher knows which ranks hold the only copy of
// one. It returns nil if the rank has the whole state.
func (st *State) heldShards() []control.Shard {
	if !st.sharded() {
		return nil
	}
	held := []control.Shard{{}} // never empty, which would mean the whole state
	for _, v := range st.store.Layout.Intervals(st.store.Keys()) {
		held = append(held, control.Shard(v))
	}
	return held
}

// joinHost connects this rank to the other ranks of its host, with which it keeps one copy of the parameters and
// optimizer state in shared memory (State.ShareState). It is collective.
func (r *recovery) joinHost() error {
	r.st.Optimizer.(DeviceOptimizer).RunOn(r.st.host.Log)
	return r.st.host.Join(r.ctx, r.gen.ID, r.comm, r.doing)
}

// unshare moves the training state out of the host's shared memory (State.ShareState) into this process's private
// memory. It is called when Run returns.
func (st *State) unshare() error {
	if st.host == nil {
		return nil
	}
	st.Optimizer.(DeviceOptimizer).RunOn(new(optim.Processor))
	intact, err := st.host.Close()
	if !intact {
		st.ready, st.torn = false, true
	}
	return err
}

// describeShard returns a readable name for the shard k of the training state, for log and error messages.
func (st *State) describeShard(k mesh.Key) string {
	l := st.store.Layout
	switch {
	case k.IsRows():
		return "a range of the rows of " + l.Tables[k.Index].Name
	case k.IsReplica():
		return st.role(k.Coordinate).String()
	}
	t := l.Modules[k.Coordinate].Tensors[k.Index]
	if t.Rule == mesh.ShardOptimizer {
		return "the optimizer state of " + t.Name
	}
	return "the parameter " + t.Name
}
