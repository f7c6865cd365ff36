package worker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/sizing"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// sharded is an optimizer's memory, divided among the ranks (ZeRO, stage 1: Rajbhandari et al.
// 2020, section 5.1). Each parameter has an optimizer of its own, on its owner and on one rank
// more, which both update it, alike. The others are sent the result:
//
//	sums of gradients   all ranks have all of them
//	update              the new parameters take the gradients' place, on ranks with their optimizers,
//	                    which keep what those had in memory before
//	gather              so they do on all ranks
//	barrier             all ranks have done their part: a copy of each is elsewhere too
//	copy                the new parameters take the old ones' place, and the step is applied
//
// So whichever rank is lost, the others have all of the state: as it was after the step if any of
// them has applied it, and before it if none has.
type sharded struct {
	settings Divisible
	params   []Tensor
	parts    []part   // one a parameter
	order    []int    // of the parameters, in the backward pass
	least    int      // sizing.LeastSharded
	apart    bool     // the ranks of this generation are as many
	owner    []int    // the rank that each part is to be had from
	homes    [][]int  // the ranks that have it
	ahead    bool     // the optimizers that are here have done a step that wasn't applied
	scratch  []Tensor // a parameter while it is updated
	versions []string // prefixes of the copies of its parameter that each part has, before the optimizer's tensors
	lost     int      // a part that no rank has any more, or -1: the same on all
}

// part is the optimizer of one parameter. Where other ranks have it, it has no memory.
type part struct {
	optimizer Optimizer
	tensors   []Tensor
	bytes     int    // of the tensors
	before    []byte // what was in them before the step
}

func newSharded(st *State, params []Tensor) (*sharded, error) {
	settings, ok := st.Optimizer.(Divisible)
	if !ok {
		return nil, BadInput(fmt.Errorf("worker.State: ShardOptimizer: a %T has no optimizer for each parameter", st.Optimizer))
	}
	if sparse := sparseParams(st.Model); len(sparse) > 0 {
		return nil, BadInput(fmt.Errorf("worker.State: ShardOptimizer: the gradient of %s is sparse, and what such a table needs can't be divided: leave it out, or take an Embedding that is not Sparse", params[sparse[0]].Name))
	}
	d := &sharded{settings: settings, params: params, parts: make([]part, len(params)), order: st.Model.BackwardOrder(), least: cmp.Or(st.least, sizing.LeastSharded), lost: -1}
	return d, d.renew()
}

// renew begins all parts anew.
func (d *sharded) renew() (err error) {
	d.ahead = false
	for i := range d.parts {
		if d.parts[i], err = d.begin(i); err != nil {
			return err
		}
	}
	return nil
}

// begin is the optimizer of parameter i before its first step.
func (d *sharded) begin(i int) (part, error) {
	p := part{optimizer: d.settings.Another()}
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

// clear gives up all parts, where the parameters that they belong to are given up.
func (d *sharded) clear() {
	for i := range d.parts {
		d.drop(i)
	}
}

// drop gives up the memory of part i.
func (d *sharded) drop(i int) {
	p := &d.parts[i]
	p.optimizer, p.before = nil, nil
	for k := range p.tensors {
		p.tensors[k].Data.Bytes = nil
	}
}

// remember keeps what a step is about to change.
func (p *part) remember() {
	if p.before == nil {
		p.before = make([]byte, p.bytes)
	}
	at := 0
	for _, t := range p.tensors {
		at += copy(p.before[at:], t.Data.Bytes)
	}
}

// recall undoes the step.
func (p *part) recall() {
	at := 0
	for _, t := range p.tensors {
		at += copy(t.Data.Bytes, p.before[at:])
	}
}

// apply does a step: the optimizers that are here update their parameters, and then all ranks get
// all of them.
func (d *sharded) apply(x *stepper, rate, factor float64) error {
	d.ahead = d.apart
	for i := range d.parts {
		p, params, grads := &d.parts[i], d.params[i:i+1], x.buckets.grads[i:i+1]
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
	x.bill.charge(&x.bill.optimizer)
	x.doing.set(waits)
	err := d.gather(x)
	x.doing.set(works)
	x.bill.charge(&x.bill.comm)
	if err != nil {
		return fmt.Errorf("the new parameters: %w", err)
	}
	for i, p := range d.params {
		copy(p.Data.Bytes, x.buckets.grads[i].Data.Bytes)
	}
	d.ahead = false
	return nil
}

// copied is parameter i in memory that others take turns in.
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

// gather gives all ranks what the owners of the parameters have in the gradients' place. It returns
// when all have updated theirs.
func (d *sharded) gather(x *stepper) error {
	rank := x.comm.Rank()
	for k, counts := range x.owned {
		all := x.buckets.gradients(k)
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

// owned is how many numbers of each bucket belong to each rank: those of one lie together, and the
// ranks follow each other.
func (d *sharded) owned(b *buckets, ranks int) [][]int {
	counts := make([][]int, len(b.list))
	for k := range counts {
		counts[k] = make([]int, ranks)
	}
	for i, k := range b.of {
		counts[k][d.owner[i]] += d.params[i].Data.Len()
	}
	return counts
}

// distinct lists what all parts have, and which has it. Where each has a tensor of the same name, as
// a number of steps, they are alike, and the first stands for all.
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

// size is how many bytes t takes where it has memory.
func size(t Tensor) int64 {
	n := int64(t.Data.Type.Size())
	for _, d := range t.Shape {
		n *= int64(d)
	}
	return n
}

// unify has all tensors of a name be as the first one.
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

func (d *sharded) equip(x *stepper) error {
	x.owned = d.owned(x.buckets, x.comm.Size())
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

// shard has the parts that a rank owns beside its share of what all ranks have.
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
