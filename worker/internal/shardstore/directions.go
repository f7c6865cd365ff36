package shardstore

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/groups"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// DirectionsConfig configures [Directions], which computes the updates of a matrix optimizer such as Muon.
type DirectionsConfig struct {
	// Optimizer is the program's own instance. It orthogonalizes, and it updates the parameters with the rule PerHost.
	Optimizer tensor.MatrixOptimizer
	Grads     []tensor.Tensor // the summed gradients of the model's parameters
	GPU       Mirrors         // nil if the optimizer runs on the CPU
	Groups    *groups.Groups
	Spare     bool
	Owners    []int      // by parameter: the replica that owns it, if it is sharded
	Out, In   []mesh.Key // the shards that this rank relays to a backup, and those that it backs up
	Timer     *steptime.Timer
	Activity  *steptime.Activity
}

// Mirrors copies host arrays to and from their copies on a GPU.
type Mirrors interface {
	Upload(x []float32) error
	Download(x []float32) error
}

// Directions computes the update directions of an optimizer that works on whole matrices, such as Muon. Each matrix is
// orthogonalized once per step, by one rank of one replica:
//
//	propose        that replica's ranks compute their tensor-parallel shards of the direction
//	gather         one of them receives all shards
//	orthogonalize  that rank computes the final direction
//	scatter        each rank of the tensor-parallel group takes its shard of it
//	broadcast      the data-parallel peers and the backups receive that shard
//
// None of this changes the training state. Afterwards every holder of a matrix has the same bits, even on another kind
// of CPU, and can update the matrix without any other rank.
type Directions struct {
	DirectionsConfig
	all, own    []matrix // of the model, and those that this replica computes; the most expensive come first
	optimizers  []tensor.MatrixOptimizer
	relay       *Relay
	whole, rest []float32 // the full matrix that this rank orthogonalizes, and scratch for any other matrix
}

// A matrix is a weight matrix of the model whose update direction the optimizer orthogonalizes, as Muon does.
type matrix struct {
	*mesh.Tensor
	owner int // the replica that computes the direction

	// These fields are zero if this rank does not hold the parameter.
	optimizer       tensor.MatrixOptimizer
	param           int // index in the optimizer
	grad, direction []float32
}

// NewDirections returns the [Directions] that computes this rank's part of the orthogonalized updates for an
// optimizer such as Muon. BindGradients must have been called.
func (s *Store) NewDirections(c DirectionsConfig) *Directions {
	d := &Directions{DirectionsConfig: c}
	if s.Layout.Rule == mesh.PerHost {
		d.optimizers = append(d.optimizers, c.Optimizer)
	}
	for _, shard := range s.held {
		if shard.optimizer.Matrices != nil {
			d.optimizers = append(d.optimizers, shard.optimizer.Matrices)
		}
	}
	if c.Groups.Backup != nil {
		d.relay = &Relay{pipe: c.Groups.Backup, out: s.directions(c.Out), in: s.directions(c.In)}
	}
	if c.Spare {
		return d
	}
	params, owners := s.Module().Matrices(c.Groups.Data.Size(), c.Owners)
	var whole, rest int
	for k, i := range params {
		m := s.findMatrix(i, c)
		m.owner = owners[k]
		d.all = append(d.all, m)
		if m.optimizer == nil {
			rest = max(rest, m.Len)
		}
		if m.owner == c.Groups.Data.Rank() {
			d.own = append(d.own, m)
			if c.Groups.Tensor != nil {
				whole = max(whole, m.Matrix.Rows*m.Matrix.Cols)
			}
		}
	}
	d.whole, d.rest = make([]float32, whole), make([]float32, max(whole, rest))
	return d
}

// findMatrix finds the optimizer and the memory of the model's parameter i.
func (s *Store) findMatrix(i int, c DirectionsConfig) matrix {
	m := matrix{Tensor: &s.Module().Tensors[i]}
	shard := cmp.Or(s.Find(mesh.ParamKey(s.Coordinate, i)), s.Replica)
	switch k := slices.Index(shard.indices, i); {
	case m.Rule == mesh.PerHost:
		m.optimizer, m.param, m.grad = c.Optimizer, i, kernels.As[float32](c.Grads[i].Data)
	case k >= 0:
		m.optimizer, m.param, m.grad = shard.optimizer.Matrices, k, kernels.As[float32](shard.Grads[k].Data)
	default:
		return m
	}
	m.direction = m.optimizer.Direction(m.param)
	return m
}

// directions returns the buffers for the orthogonalized update directions of the given shards' matrices. They are
// wrapped as gradients, so that a Relay can send them to a backup rank.
func (s *Store) directions(keys []mesh.Key) (all []gradient) {
	for _, key := range keys {
		shard := s.Find(key)
		for k, i := range shard.indices {
			if s.Layout.Modules[key.Coordinate].Tensors[i].Matrix != nil {
				all = append(all, gradient{dense: kernels.Of(shard.optimizer.Matrices.Direction(k))})
			}
		}
	}
	return all
}

// Compute computes the orthogonalized update direction of each weight matrix from its summed gradient times factor,
// and sends it to all ranks that hold the matrix. It is collective.
func (d *Directions) Compute(factor float64) error {
	if err := d.computeOwn(factor); err != nil {
		return err
	}
	d.mark(steptime.Optimizer, steptime.Waits)
	defer d.mark(steptime.Comm, steptime.Works)
	for i := 0; i < len(d.all) && d.Groups.Data.Size() > 1; i++ {
		m := &d.all[i]
		if err := d.broadcast(m); err != nil {
			return fmt.Errorf("the update direction of %s: %w", m.Name, err)
		}
	}
	if d.relay != nil {
		if err := d.relay.Run(nil); err != nil {
			return fmt.Errorf("the update directions for a backup: %w", err)
		}
	}
	for _, o := range d.optimizers {
		o.Ready()
	}
	return nil
}

// broadcast sends the direction of m from its owner to the data-parallel peers.
func (d *Directions) broadcast(m *matrix) error {
	peers, to := d.Groups.Data, m.direction
	if m.optimizer == nil {
		to = d.rest[:m.Len]
	}
	if err := peers.Broadcast(kernels.Of(to), m.owner); err != nil || d.GPU == nil || m.owner == peers.Rank() {
		return err
	}
	return d.GPU.Upload(to)
}

// computeOwnOnGPU is computeOwn for an optimizer that runs on a GPU. It downloads the directions if peers need them.
func (d *Directions) computeOwnOnGPU(factor float64) error {
	for _, m := range d.own {
		err := m.optimizer.(tensor.MatrixLauncher).Launch(m.param, factor, m.grad)
		if err == nil && d.Groups.Data.Size() > 1 {
			err = d.GPU.Download(m.direction)
		}
		if err != nil {
			return fmt.Errorf("the update direction of %s: %w", m.Name, err)
		}
		d.Activity.Set(steptime.Works) // restarts the stall timer
	}
	return nil
}

// computeOwn computes the directions that this replica is responsible for.
func (d *Directions) computeOwn(factor float64) error {
	if d.GPU != nil {
		return d.computeOwnOnGPU(factor)
	}
	for _, m := range d.own {
		m.optimizer.Propose(m.param, factor, m.grad)
	}
	if d.Groups.Tensor == nil {
		d.orthogonalizeWhole()
		return nil
	}
	for own := d.own; len(own) > 0; {
		n := min(len(own), d.Groups.Tensor.Size())
		if err := d.orthogonalizeSplit(own[:n]); err != nil {
			return err
		}
		own = own[n:]
	}
	return nil
}

// smallCost is the cost (see tensor.Matrix.Cost) of orthogonalizing a 256 × 1024 matrix. For smaller matrices, the
// matrix multiplications are too short to divide among threads.
const smallCost = 256 * 256 * (2*256 + 1024)

// orthogonalizeWhole orthogonalizes this replica's matrices, which are not split. Threads share the products of each
// large matrix, and take whole small ones.
func (d *Directions) orthogonalizeWhole() {
	small, cost := 0, 0.0
	for _, m := range d.own {
		if m.Matrix.Cost() <= smallCost {
			small, cost = small+1, cost+m.Matrix.Cost()
			continue
		}
		d.Optimizer.Orthogonalize(nil, m.Matrix, m.direction)
		d.Activity.Set(steptime.Works) // restarts the stall timer
	}
	parallel.For(small, parallel.Products(int(min(3*cost, math.MaxInt32))), d, (*Directions).orthogonalizeSmall)
}

// orthogonalizeSmall orthogonalizes the matrices [lo, hi), counted from the cheapest one.
func (d *Directions) orthogonalizeSmall(thread *parallel.Thread, lo, hi int) {
	for _, m := range d.own[len(d.own)-hi : len(d.own)-lo] {
		d.Optimizer.Orthogonalize(thread, m.Matrix, m.direction)
	}
}

// orthogonalizeSplit orthogonalizes matrices concurrently: rank k of the tensor-parallel group takes matrices[k].
func (d *Directions) orthogonalizeSplit(matrices []matrix) error {
	group := d.Groups.Tensor
	d.mark(steptime.Optimizer, steptime.Waits)
	for k, m := range matrices {
		whole := d.memory(m, k)
		clear(whole) // so that a sum gathers the shards
		m.Matrix.Cut.Put(m.direction, whole)
		if !m.Split {
			continue
		}
		if err := group.Reduce(kernels.Of(whole), kernels.Sum, k); err != nil {
			return fmt.Errorf("gathering the update direction of %s: %w", m.Name, err)
		}
	}
	d.mark(steptime.Comm, steptime.Works)
	if k := group.Rank(); k < len(matrices) {
		d.Optimizer.Orthogonalize(nil, matrices[k].Matrix, d.memory(matrices[k], k))
	}
	d.mark(steptime.Optimizer, steptime.Waits)
	defer d.mark(steptime.Comm, steptime.Works)
	for k, m := range matrices {
		whole := d.memory(m, k)
		if err := group.Broadcast(kernels.Of(whole), k); err != nil {
			return fmt.Errorf("scattering the update direction of %s: %w", m.Name, err)
		}
		for r := range m.Matrix.Cut.Runs(0, m.Len) {
			copy(m.direction[r.Part:][:r.Len], whole[r.Whole:])
		}
	}
	return nil
}

// memory returns this rank's memory for a full matrix that the given rank of the tensor-parallel group orthogonalizes.
func (d *Directions) memory(m matrix, rank int) []float32 {
	if rank == d.Groups.Tensor.Rank() {
		return d.whole[:m.Matrix.Rows*m.Matrix.Cols]
	}
	return d.rest[:m.Matrix.Rows*m.Matrix.Cols]
}

// mark records the phase of the step that has just ended, and what the rank does next.
func (d *Directions) mark(ended steptime.Phase, next steptime.Doing) {
	d.Timer.Record(ended)
	d.Activity.Set(next)
}
