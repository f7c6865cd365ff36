package worker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// sharded is optimizer state that is sharded across the ranks (ZeRO stage 1: Rajbhandari et al. 2020, section 5.1).
// Each parameter has its own optimizer on its owner and on one backup rank. Both compute the same update, and the
// other ranks receive the result:
//
//	gradient sums   all ranks have all of them
//	update          ranks with a parameter's optimizer save its old state, and write the
//	                new parameter over the gradient
//	gather          all ranks receive the new parameters in their gradient buffers
//	barrier         every update is complete and has a copy on another rank
//	copy            the new parameters replace the old ones, and the step is applied
//
// If any single rank is lost, the survivors therefore have the full state. It is the state after the step if any
// survivor applied the step, and the state before the step otherwise.
type sharded struct {
	settings ShardableOptimizer
	params   []Tensor
	parts    []optimizerShard // one per parameter
	order    []int            // parameter order in the backward pass
	least    int              // minimum number of ranks for sharding; normally sizing.LeastSharded
	apart    bool             // this generation has enough ranks to shard
	owner    []int            // by shard: the rank that supplies it
	homes    [][]int          // by shard: the ranks that hold it
	ahead    bool             // the local optimizers have done a step that was not applied
	scratch  []Tensor         // holds a copy of a parameter while it is updated
	versions []string         // prefixes of the parameter copies that precede each shard's optimizer tensors
	lost     int              // a shard that no rank holds, or -1; same on all ranks
}

// An optimizerShard is the optimizer and its state for one parameter. It has no memory on ranks that do not hold
// it.
type optimizerShard struct {
	optimizer Optimizer
	tensors   []Tensor
	bytes     int    // total size of the tensors
	before    []byte // their contents before the step
}

func newSharded(st *State, params []Tensor) (*sharded, error) {
	settings, ok := st.Optimizer.(ShardableOptimizer)
	if !ok {
		return nil, BadInput(fmt.Errorf("worker.State: ShardOptimizer: a %T is not a ShardableOptimizer", st.Optimizer))
	}
	if sparse := sparseParams(st.Model); len(sparse) > 0 {
		return nil, BadInput(fmt.Errorf("worker.State: ShardOptimizer: the gradient of %s is sparse, so its optimizer state cannot be sharded: "+
			"remove ShardOptimizer, or use an Embedding that is not Sparse", params[sparse[0]].Name))
	}
	d := &sharded{
		settings: settings, params: params, parts: make([]optimizerShard, len(params)), order: st.Model.BackwardOrder(),
		least: cmp.Or(st.least, sizing.LeastSharded), lost: -1,
	}
	return d, d.renew()
}

// renew reinitializes all shards.
func (d *sharded) renew() (err error) {
	d.ahead = false
	for i := range d.parts {
		if d.parts[i], err = d.begin(i); err != nil {
			return err
		}
	}
	return nil
}

// begin returns a freshly initialized shard for parameter i.
func (d *sharded) begin(i int) (optimizerShard, error) {
	p := optimizerShard{optimizer: d.settings.Another()}
	tensors, err := p.optimizer.Init(d.params[i : i+1])
	if err != nil {
		return p, fmt.Errorf("optimizer: %w", err)
	}
	for _, prefix := range d.versions {
		p.tensors = append(p.tensors, zerosLike(d.params[i], prefix))
		p.bytes += len(d.params[i].Data.Bytes)
	}
	for _, t := range tensors {
		t.Name = optimizerPrefix + t.Name
		p.tensors = append(p.tensors, t)
		p.bytes += len(t.Data.Bytes)
	}
	return p, nil
}

// clear drops all shards.
func (d *sharded) clear() {
	for i := range d.parts {
		d.drop(i)
	}
}

// drop releases the memory of shard i.
func (d *sharded) drop(i int) {
	p := &d.parts[i]
	p.optimizer, p.before = nil, nil
	for k := range p.tensors {
		p.tensors[k].Data.Bytes = nil
	}
}

// remember saves the shard's state before a step.
func (p *optimizerShard) remember() {
	if p.before == nil {
		p.before = make([]byte, p.bytes)
	}
	at := 0
	for _, t := range p.tensors {
		at += copy(p.before[at:], t.Data.Bytes)
	}
}

// recall restores the state that remember saved, which undoes the step.
func (p *optimizerShard) recall() {
	at := 0
	for _, t := range p.tensors {
		at += copy(t.Data.Bytes, p.before[at:])
	}
}

// apply updates the parameters whose optimizers are local, and then all-gathers all parameters.
func (d *sharded) apply(x *stepper, rate, factor float64) error {
	d.ahead = d.apart
	for i := range d.parts {
		p, params, grads := &d.parts[i], d.params[i:i+1], x.reducer.Grads()[i:i+1]
		if p.optimizer == nil {
			continue
		}
		if d.apart {
			p.remember()
			params = d.copied(i)
		}
		if err := update(p.optimizer, rate, factor, params, grads); err != nil {
			return err
		}
		if d.apart {
			copy(grads[0].Data.Bytes, params[0].Data.Bytes)
		}
	}
	if !d.apart {
		return nil
	}
	x.timings.Record(steptime.Optimizer)
	x.doing.Set(steptime.Waits)
	err := d.gather(x)
	x.doing.Set(steptime.Works)
	x.timings.Record(steptime.Comm)
	if err != nil {
		return fmt.Errorf("the new parameters: %w", err)
	}
	for i, p := range d.params {
		copy(p.Data.Bytes, x.reducer.Grads()[i].Data.Bytes)
	}
	d.ahead = false
	return nil
}

// copied returns a copy of parameter i in a shared scratch buffer.
func (d *sharded) copied(i int) []Tensor {
	p := d.params[i]
	if d.scratch == nil {
		d.scratch = make([]Tensor, 1)
	}
	t := &d.scratch[0]
	memory := t.Data.Bytes
	if n := len(p.Data.Bytes); cap(memory) < n {
		memory = kernels.Of(make([]float32, p.Data.Len())).Bytes
	}
	*t = p
	t.Data.Bytes = memory[:len(p.Data.Bytes)]
	copy(t.Data.Bytes, p.Data.Bytes)
	return d.scratch
}

// gather all-gathers the new parameters from their owners' gradient buffers. It returns when all ranks have done
// their updates.
func (d *sharded) gather(x *stepper) error {
	rank := x.comm.Rank()
	for k, counts := range x.owned {
		all := x.reducer.Buckets().Gradients(k)
		if len(all) == 0 {
			continue
		}
		at := 0
		for _, n := range counts[:rank] {
			at += n
		}
		if err := x.comm.AllGatherV(kernels.Of(all), counts, kernels.Of(all[at:at+counts[rank]])); err != nil {
			return err
		}
	}
	return x.comm.Barrier()
}

// owned returns, by bucket and rank, the number of gradient elements whose optimizer shards the rank owns. Each
// rank's elements are contiguous, and in rank order.
func (d *sharded) owned(b *gradsync.Buckets, ranks int) [][]int {
	counts := make([][]int, b.Len())
	for k := range counts {
		counts[k] = make([]int, ranks)
	}
	for i, p := range d.params {
		counts[b.Of(i)][d.owner[i]] += p.Data.Len()
	}
	return counts
}

// distinct lists the tensors of all shards and the shard that has each. Tensors with the same name, such as the
// step counter, are identical, so only the first is listed.
func (d *sharded) distinct() (tensors []Tensor, of []int) {
	seen := map[string]bool{}
	for i, p := range d.parts {
		for _, t := range p.tensors {
			if !seen[t.Name] {
				seen[t.Name] = true
				tensors, of = append(tensors, t), append(of, i)
			}
		}
	}
	return tensors, of
}

// size returns the size of t in bytes, even if it has no memory.
func size(t Tensor) int64 {
	n := int64(t.Data.Type.Size())
	for _, d := range t.Shape {
		n *= int64(d)
	}
	return n
}

// unify makes shard tensors with the same name, such as the step counter, identical by copying the first to the
// others.
func (d *sharded) unify() {
	first := map[string][]byte{}
	for _, p := range d.parts {
		for _, t := range p.tensors {
			if data, seen := first[t.Name]; seen {
				copy(t.Data.Bytes, data)
			} else if p.optimizer != nil {
				first[t.Name] = t.Data.Bytes
			}
		}
	}
}

func (d *sharded) layout() string {
	var b strings.Builder
	kept, _ := d.distinct()
	for _, t := range kept {
		fmt.Fprintf(&b, "%s %v%v, sharded\n", t.Name, t.Data.Type, t.Shape)
	}
	return b.String()
}

func (d *sharded) initStepper(x *stepper) error {
	x.owned = d.owned(x.reducer.Buckets(), x.comm.Size())
	return nil
}

func (d *sharded) restore(st *State, got []checkpoint.Tensor) error {
	kept, _ := d.distinct()
	if err := checkpoint.Restore(slices.Concat(st.tensors(), stored(kept)), st.withBoundNodes(got)); err != nil {
		return err
	}
	d.unify()
	return nil
}

// shard returns a rank's checkpoint data: the shards that it owns, and its share of the replicated state.
func (d *sharded) shard(st *State, rank, ranks int) (*checkpoint.Shard, error) {
	var own checkpoint.Own
	bytes := make([]int64, ranks)
	tensors, of := d.distinct()
	for k, t := range tensors {
		owner := d.owner[of[k]]
		if owner == rank {
			own.Tensors = append(own.Tensors, checkpoint.Tensor(t))
		}
		bytes[owner] += size(t)
		own.Most = max(own.Most, bytes[owner])
	}
	return checkpoint.Cut(st.tensors(), own, rank, ranks)
}
