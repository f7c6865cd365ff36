// Package groups creates a rank's data-parallel, tensor-parallel and pipeline process groups. It also keeps two
// kinds of tensors identical within a model replica: those that are tied across pipeline stages, and those that are
// replicated in a tensor-parallel group.
package groups

import (
	"errors"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Groups holds the communicators of a rank's process groups. They are valid until the job's set of ranks changes.
type Groups struct {
	World *collective.Comm
	// Data is the data-parallel group, in the order of the replicas. A spare is alone in it. On a mesh with one
	// coordinate, it is World.
	Data *collective.Comm
	// Tensor and Pipeline are the tensor-parallel and pipeline groups. They are nil if their size is 1, and on a spare.
	Tensor, Pipeline *collective.Comm
	// Backup connects the first replica to the ranks that back up its coordinates. It is nil if there are none.
	Backup *collective.Pipe

	tied       *collective.Comm // the stages that have tied tensors; nil on other stages
	ties       []tie
	replicated []int     // the module's tensors that are the same on all ranks of Tensor
	gathered   []float32 // a tied gradient of each stage
}

// A tie is a tensor that several pipeline stages share, such as tied input and output embeddings.
type tie struct {
	mesh.Tensor
	index   int   // in this rank's module, or -1
	ranks   []int // in the group of tied stages
	trained bool
}

// Open creates a rank's groups. It is collective. The result must be closed even if there is an error.
func Open(world *collective.Comm, m *mesh.Mesh, l *mesh.Layout) (g *Groups, err error) {
	g = &Groups{World: world, Data: world}
	if m.Size() == 1 {
		return g, nil
	}
	rank := world.Rank()
	data := []int{rank}
	var parts, stages, tied []int
	if at := m.Positions[rank]; !m.Spare(rank) {
		replica, stage, part := m.Replicas[at.Replica], at.Coordinate/m.Parts, at.Coordinate%m.Parts
		data, parts = m.Peers(at.Coordinate), replica[stage*m.Parts:][:m.Parts]
		for stage := range m.Stages {
			stages = append(stages, replica[stage*m.Parts+part])
		}
		for _, stage := range g.findShared(l, stage, part) {
			tied = append(tied, stages[stage])
		}
	}
	if g.Data, err = world.Sub(data); err != nil {
		return g, err
	}
	for _, group := range []struct {
		comm  **collective.Comm
		ranks []int
	}{{&g.Tensor, parts}, {&g.Pipeline, stages}, {&g.tied, tied}} {
		if len(group.ranks) > 1 {
			if *group.comm, err = world.Sub(group.ranks); err != nil {
				return g, err
			}
		}
	}
	return g, g.openBackup(m)
}

// openBackup connects each rank of the first replica to the rank that backs it up.
func (g *Groups) openBackup(m *mesh.Mesh) (err error) {
	if slices.Max(m.Backups) == mesh.None {
		return nil
	}
	to, from := topology.None, topology.None
	if at := m.Positions[g.World.Rank()]; at.Replica == 0 && m.Backups[at.Coordinate] != mesh.None {
		to = m.Backups[at.Coordinate]
	}
	if c := slices.Index(m.Backups, g.World.Rank()); c >= 0 {
		from = m.Replicas[0][c]
	}
	g.Backup, err = g.World.Pipe("sums for a backup", to, from, 2)
	return err
}

// findShared finds the tensors that other ranks of the replica also hold. If this stage has tied tensors, it returns
// all stages that have any.
func (g *Groups) findShared(l *mesh.Layout, stage, part int) (stages []int) {
	own := &l.Modules[stage*l.Parts+part]
	for i, t := range own.Tensors {
		if !t.Split {
			g.replicated = append(g.replicated, i)
		}
	}
	ties := map[string]tie{}
	for s := range l.Stages {
		module := &l.Modules[s*l.Parts+part]
		for i, t := range module.Tensors {
			if len(t.Stages) > 1 {
				ties[t.Name], stages = tie{Tensor: t, index: own.Find(t.Name), trained: i < module.Params}, append(stages, s)
			}
		}
	}
	stages = slices.Compact(stages)
	if !slices.Contains(stages, stage) {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(ties)) {
		t := ties[name]
		for _, s := range t.Stages {
			t.ranks = append(t.ranks, slices.Index(stages, s))
		}
		g.ties = append(g.ties, t)
	}
	return stages
}

// Align broadcasts the model's tied tensors across pipeline stages, and its replicated tensors across the
// tensor-parallel group, so that all copies in a model replica start with the same values.
func (g *Groups) Align(model []tensor.Tensor) error {
	if err := g.CopyReplicated(model); err != nil {
		return err
	}
	for _, t := range g.ties {
		var v kernels.Vector
		if t.index >= 0 {
			v = model[t.index].Data
		} else {
			v = kernels.Vector{Type: t.Type, Bytes: kernels.Of(make([]int64, t.Len)).Bytes[:t.Type.Bytes(t.Len)]}
		}
		if err := g.tied.Broadcast(v, t.ranks[0]); err != nil {
			return err
		}
	}
	return nil
}

// CopyReplicated broadcasts the tensors that are not split from the first rank of the tensor-parallel group. The
// argument holds the model's tensors or their gradients. Sparse gradients, which have no memory, are skipped.
func (g *Groups) CopyReplicated(tensors []tensor.Tensor) error {
	for _, i := range g.replicated {
		if g.Tensor != nil && i < len(tensors) && len(tensors[i].Data.Bytes) > 0 {
			if err := g.Tensor.Broadcast(tensors[i].Data, 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// SumTied sums the gradients of tied parameters over their stages.
func (g *Groups) SumTied(grads []tensor.Tensor) (err error) {
	for _, t := range g.ties {
		switch {
		case err != nil || !t.trained:
		case g.tied.Size() == 2:
			err = g.tied.AllReduce(grads[t.index].Data, kernels.Sum)
		default:
			err = g.sumInOrder(t, grads)
		}
	}
	return err
}

// sumInOrder adds a tied gradient in the order of the stages, so that all replicas get the same bits whatever their
// hosts are.
func (g *Groups) sumInOrder(t tie, grads []tensor.Tensor) error {
	n := t.Len
	if len(g.gathered) < n*g.tied.Size() {
		g.gathered = make([]float32, n*g.tied.Size())
	}
	of := func(rank int) []float32 { return g.gathered[n*rank:][:n] }
	own := of(g.tied.Rank())
	if t.index >= 0 {
		own = kernels.As[float32](grads[t.index].Data)
	}
	if err := g.tied.AllGather(kernels.Of(g.gathered[:n*g.tied.Size()]), kernels.Of(own)); err != nil {
		return err
	}
	for _, rank := range t.ranks[1:] {
		kernels.Add(of(t.ranks[0]), of(rank))
	}
	copy(own, of(t.ranks[0]))
	return nil
}

// Close closes all groups except World. The transport must be closed, or all messages must have arrived.
func (g *Groups) Close() (err error) {
	if g.Backup != nil {
		err = g.Backup.Close()
	}
	for _, c := range []*collective.Comm{g.Data, g.Tensor, g.Pipeline, g.tied} {
		if c != nil && c != g.World {
			err = errors.Join(err, c.Close())
		}
	}
	return err
}
