// Package fsdp runs forward and backward passes with sharded parameters (FSDP, or ZeRO stage 3: Rajbhandari et al.
// 2020, section 5.3). Each parameter is stored on two data-parallel peers. Its owner broadcasts it shortly before it
// is used. Its gradient is all-reduced, and only those two peers keep the sum.
package fsdp

import (
	"fmt"
	"sync"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/shardstore"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// lane is the index of the communicator lane (an independent stream of collectives) that FSDP uses. Lane 0 stays
// free for the model's own all-reduces.
const lane = 1

// A Pass is a model's forward or backward pass: a sequence of instructions whose parameters and gradients are
// stored in memory that the caller provides. See worker.Loan for its methods.
type Pass interface {
	PlaceParam(param int, data []float32)
	PlaceGradient(param int, data []float32)
	Run(before func(instruction int) error) error
}

// A Use lists the parameters that an instruction reads, and the parameters whose gradients it accesses.
type Use struct{ Params, Gradients []int }

// Config configures a [Runner].
type Config struct {
	Store      *shardstore.Store
	Peers      *collective.Comm // the data-parallel group
	Owners     []int            // by parameter: the peer that broadcasts it
	GroupBytes int              // the parameters that one collective carries, unless a single one is larger
	Memory     interface {
		Alloc(bytes int) ([]byte, error)
		Free(p []byte) error
	}
	Activity *steptime.Activity
}

// A Runner runs one rank's forward and backward passes with sharded parameters, for as long as the set of ranks is
// unchanged. During a pass, nothing else may run collectives on lane 1 of Config.Peers.
type Runner struct {
	Config
	// Version selects the weights that the passes use.
	Version shardstore.Version
	// Inline makes the collectives run between instructions instead of concurrently with them. Set it if no core is
	// free.
	Inline bool

	sizes     []int               // by parameter
	shards    []*shardstore.Shard // by parameter; nil if this rank does not hold it
	groups    []paramGroup
	schedules map[Pass]*passSchedule
	window    []byte // the buffer that all groups share

	// The current step.
	sum    Sum
	timer  *steptime.Timer // nil between steps
	summed []bool          // by parameter: an earlier pass has stored its gradient

	// The current pass.
	pass         Pass
	plan         *passSchedule
	begun, ended int
	before       func(instruction int) error
	orders       chan int // leases for the background goroutine; nil if there is none
	done         chan error
}

// A Sum is a function that all-reduces grads in place, on the communicator lane l. name identifies the gradients in
// error messages.
type Sum func(l *collective.Lane, name string, grads []float32) error

// New returns a [Runner] for the model in c.Store. It manages the parameters that FSDP shards, which are those
// marked mesh.ShardParameters.
func New(c Config) *Runner {
	module := c.Store.Module()
	r := &Runner{Config: c, schedules: map[Pass]*passSchedule{}, summed: make([]bool, module.Params)}
	for i, t := range module.Tensors[:module.Params] {
		r.sizes = append(r.sizes, t.Len)
		r.shards = append(r.shards, c.Store.Find(mesh.ParamKey(c.Store.Coordinate, i)))
	}
	r.groups = groupParams(r.sizes, module.With(mesh.ShardParameters), c.Owners, c.GroupBytes/4)
	r.before = r.syncBefore
	return r
}

// BeginStep starts a training step. The step's passes all-reduce their gradients with sum, and accumulate the
// results in the parameter shards that this rank holds, starting from zero. They record their time in timer.
func (r *Runner) BeginStep(sum Sum, timer *steptime.Timer) {
	r.sum, r.timer = sum, timer
	clear(r.summed)
}

// EndStep ends the training step that BeginStep started, so that later passes are not timed.
func (r *Runner) EndStep() { r.timer = nil }

// AddSquares adds this rank's contribution to the global gradient norm to squares: the squared all-reduced
// gradients of the parameters that it owns.
func (r *Runner) AddSquares(squares *optim.Squares) {
	for _, g := range r.groups {
		for _, i := range g.params {
			if r.Owners[i] == r.Peers.Rank() {
				squares.Add(kernels.As[float32](r.shards[i].Grads[0].Data))
			}
		}
	}
}

// Close frees the buffer for gathered parameters.
func (r *Runner) Close() (err error) {
	if r.window != nil {
		err = r.Memory.Free(r.window)
	}
	r.window = nil
	return err
}

// growWindow makes the shared buffer hold at least size elements.
func (r *Runner) growWindow(size int) (err error) {
	if 4*size <= len(r.window) {
		return nil
	}
	if err = r.Close(); err == nil {
		r.window, err = r.Memory.Alloc(4 * size)
	}
	if err != nil {
		return fmt.Errorf("%d bytes for the parameters that are in use: %w", 4*size, err)
	}
	return nil
}

// memory returns the part of the Runner's buffer that is reserved for l's group of parameters or gradients.
func (r *Runner) memory(l *lease) []float32 {
	return kernels.As[float32](kernels.Vector{Type: kernels.Float32, Bytes: r.window[4*l.at:][:4*l.size]})
}

// each calls f for each parameter in l's group, with the part of the Runner's buffer that holds the parameter's
// values or its gradient.
func (r *Runner) each(l *lease, f func(param int, data []float32)) {
	memory := r.memory(l)
	for _, i := range l.params {
		n := r.sizes[i]
		f(i, memory[:n:n])
		memory = memory[n:]
	}
}

// Run executes a pass, and fetches parameters and reduces gradients between its instructions. The first time that
// Run sees a pass, it calls the function uses to learn which parameters each instruction accesses. It is collective
// among the data-parallel peers.
func (r *Runner) Run(pass Pass, uses func() []Use) error {
	if r.schedules[pass] == nil {
		r.schedules[pass] = newPassSchedule(uses(), r.groups, r.sizes)
	}
	r.pass, r.plan, r.begun, r.ended, r.orders = pass, r.schedules[pass], 0, 0, nil
	if err := r.growWindow(r.plan.window); err != nil {
		return err
	}
	for k := range r.plan.leases {
		if l := &r.plan.leases[k]; l.gradients {
			r.each(l, pass.PlaceGradient)
		}
	}
	if r.Peers.Size() > 1 && !r.Inline {
		defer r.startBackground()()
	}
	if err := pass.Run(r.before); err != nil {
		return err
	}
	return r.syncBefore(len(r.plan.syncPoints) - 1)
}

// startBackground starts a goroutine that runs the collectives concurrently with the pass, and returns a function
// that waits for the goroutine to exit. That wait ends even after an error, because the other ranks either start
// the same collectives or close their connections.
func (r *Runner) startBackground() (join func()) {
	r.orders, r.done = make(chan int, len(r.plan.leases)), make(chan error, len(r.plan.leases))
	var running sync.WaitGroup
	running.Go(func() {
		for k := range r.orders {
			r.done <- r.communicate(&r.plan.leases[k])
		}
	})
	return func() {
		close(r.orders)
		running.Wait()
	}
}

// syncBefore starts the collectives that are due before an instruction, and waits for those that it needs.
func (r *Runner) syncBefore(instruction int) (err error) {
	p := &r.plan.syncPoints[instruction]
	if r.begun < p.begun || r.ended < p.ended {
		r.mark(steptime.Compute, steptime.Waits)
		defer r.mark(steptime.Comm, steptime.Works)
	}
	for ; r.begun < p.begun && err == nil; r.begun++ {
		if r.orders != nil {
			r.orders <- r.begun
			continue
		}
		err = r.communicate(&r.plan.leases[r.begun])
		r.ended++
	}
	for ; r.ended < p.ended && err == nil; r.ended++ {
		err = <-r.done
	}
	for _, k := range p.arrive {
		r.each(&r.plan.leases[k], r.pass.PlaceParam)
	}
	return err
}

// mark records the phase of a step that has just ended, and what the rank does next.
func (r *Runner) mark(ended steptime.Phase, next steptime.Doing) {
	if r.timer != nil {
		r.timer.Record(ended)
	}
	r.Activity.Set(next)
}

// communicate runs the collective for l's group of parameters: it either broadcasts their values from their owner
// or all-reduces their gradients.
func (r *Runner) communicate(l *lease) error {
	name := r.Store.Model[l.params[0]].Name
	if l.gradients {
		return r.reduce(l, name)
	}
	owner := r.Owners[l.params[0]]
	if owner == r.Peers.Rank() {
		r.each(l, func(i int, to []float32) {
			copy(kernels.Of(to).Bytes, r.shards[i].Weights[0].Versions[r.Version].Bytes)
		})
	}
	if err := r.Peers.Lane(lane).Broadcast(kernels.Of(r.memory(l)), owner); err != nil {
		return fmt.Errorf("gathering %s: %w", name, err)
	}
	return nil
}

// reduce all-reduces the gradients of l's group of parameters. For each of those parameters that this rank holds,
// it adds the result to the step's accumulated gradient.
func (r *Runner) reduce(l *lease, name string) error {
	if err := r.sum(r.Peers.Lane(lane), name, r.memory(l)); err != nil {
		return err
	}
	r.each(l, func(i int, sum []float32) {
		switch shard := r.shards[i]; {
		case shard == nil:
		case r.summed[i]:
			kernels.Add(kernels.As[float32](shard.Grads[0].Data), sum)
		default:
			copy(kernels.As[float32](shard.Grads[0].Data), sum)
		}
		r.summed[i] = true
	})
	return nil
}
