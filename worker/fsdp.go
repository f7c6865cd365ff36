package worker

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// The versions of a parameter, which are the first tensors of its part.
const (
	trainedVersion = iota
	bestVersion    // where the Validation keeps that
)

// scattered is a sharded state whose parts have the parameters and their gradients too (ZeRO, stage 3:
// Rajbhandari et al. 2020, section 5.3). The model's own memory for them is given back. A step is:
//
//	passes    the lender gathers parameters, and leaves the sums of gradients with each part's two homes
//	barrier   all homes have their sums, and know the rate
//	update    each home, alone
//
// No rank applies a step before all can. One that was cut off in the barrier applies it in the next
// generation, if another rank has. So a part needs no second version to go back to.
type scattered struct {
	*sharded
	sums     []Tensor      // of each parameter's gradients, where its part is
	due      pendingUpdate // that the sums are for
	resident bool          // the model's own memory still has the initial values
	lender   *lender       // nil between sessions
}

// pendingUpdate is an update that only waits for the barrier.
type pendingUpdate struct {
	steps        int // applied after it; 0 for none
	rate, factor float64
}

// checkScattered refuses what ShardParameters can't go with.
func (st *State) checkScattered() error {
	_, borrows := st.Model.(Borrower)
	_, divisible := st.Optimizer.(Divisible)
	var other string
	switch {
	case !st.ShardParameters:
		return nil
	case !borrows:
		other = fmt.Sprintf("a %T, which is no Borrower", st.Model)
	case !divisible:
		other = fmt.Sprintf("a %T, which is not Divisible", st.Optimizer)
	case st.Split > 1:
		other = "Split"
	case st.Stages > 1:
		other = "Stages"
	case st.Average != 0:
		other = "Average"
	case st.Wire != 0 && st.Wire != kernels.Float32:
		other = "Wire"
	case len(sparseParams(st.Model)) > 0:
		other = "the sparse table " + st.Model.Params()[sparseParams(st.Model)[0]].Name
	default:
		return nil
	}
	return clash("ShardParameters", other)
}

// scatter holds the parameters of a state in parts, of which this rank has none yet.
func (st *State) scatter(params []Tensor) error {
	d := &sharded{settings: st.Optimizer.(Divisible), params: params, parts: make([]part, len(params)), order: st.Model.BackwardOrder(), least: 1, lost: -1, versions: []string{""}}
	if st.Validation.KeepBest {
		d.versions = append(d.versions, bestPrefix)
	}
	if err := d.renew(); err != nil { // for the names and shapes
		return err
	}
	d.clear()
	st.scattered = &scattered{sharded: d, sums: make([]Tensor, len(params)), resident: true}
	st.Model.(Borrower).Borrow(st.scattered.borrow)
	return st.hold(st.scattered, "ShardParameters")
}

// exclude takes what is in parts out of the tensors that all ranks hold alike.
func (o *scattered) exclude(st *State) {
	if o == nil {
		return
	}
	apart := map[string]bool{}
	tensors, _ := o.distinct()
	for _, t := range tensors {
		apart[t.Name] = true
	}
	st.all = slices.DeleteFunc(st.all, func(t Tensor) bool { return apart[t.Name] })
	st.model = slices.Clone(st.model)
	for i := range o.params {
		st.model[i].Data.Bytes = nil
		if st.best != nil {
			st.best[i].Data.Bytes = nil
		}
	}
}

// parts is what all ranks hold alike, and the tensors of the parts that are here.
func (o *scattered) parts(st *State) ([]checkpoint.Part, error) {
	all, seen := slices.Clone(st.all), map[string]bool{}
	for _, p := range o.sharded.parts {
		for _, t := range p.tensors {
			if p.optimizer != nil && !seen[t.Name] {
				all, seen[t.Name] = append(all, t), true
			}
		}
	}
	return withCuts(all, nil, nil), nil
}

// join gives each rank its parts of the newest step.
func (o *scattered) join(c *collective.Comm, st *State, all []syncStatus, from int, first func() error) error {
	if !st.ready {
		o.clear()
		o.due = pendingUpdate{}
	}
	if !all[from].ready {
		return o.start(c, st, all, from)
	}
	has, err := o.survey(c, true)
	if err != nil {
		return err
	}
	err = st.joinAlike(c, all, from, first)
	// The step may have come though a rank was lost then.
	if err = cmp.Or(o.complete(st.step), err); err != nil {
		return err
	}
	o.due = pendingUpdate{}
	// Even before the first step parts can't be begun anew, because they have the initial values.
	return o.spread(c, has, max(st.step, 1))
}

// start fills each rank's parts from a checkpoint, or else with the initial values of rank from. It is collective.
func (o *scattered) start(c *collective.Comm, st *State, all []syncStatus, from int) (err error) {
	ranks := make([]int, c.Size())
	for r := range ranks {
		ranks[r] = r
	}
	o.assign(ranks, c.World().Hosts)
	o.lost = -1
	for i := range o.params {
		if !o.wants(c.Rank(), i) {
			continue
		}
		if o.sharded.parts[i], err = o.begin(i); err != nil {
			return err
		}
	}
	resumed, err := o.lender.s.resumeParts()
	if err != nil || resumed {
		o.unify()
		return err
	}
	if err := o.lender.deal(from); err != nil {
		return err
	}
	return st.joinAlike(c, all, from, func() error { return nil })
}

// moveIn leaves memory to the parts that are here, with room for their gradients, and to nothing else.
func (o *scattered) moveIn() {
	for i, p := range o.params {
		switch {
		case o.sharded.parts[i].optimizer == nil:
			o.sums[i] = Tensor{}
		case o.sums[i].Data.Bytes == nil:
			o.sums[i] = zerosLike(p, "")
		}
		if o.resident {
			discard(p.Data.Bytes)
		}
	}
	o.resident = false
	if bytesIn(o.params) >= leastFreed {
		debug.FreeOSMemory() // steps allocate too little for a collection to come
	}
}

// leastFreed is the bytes of parameters from which parts that have left are worth a collection.
const leastFreed = 4 << 20

// zerosLike is zeros in the shape of a parameter, with a prefix to its name.
func zerosLike(p Tensor, prefix string) Tensor {
	return Tensor{prefix + p.Name, p.Shape, kernels.Of(make([]float32, p.Data.Len()))}
}

func (o *scattered) equip(x *stepper) error {
	x.route = &lentRoute{route: x.route, scattered: o, x: x}
	return nil
}

// apply updates the parts that are here, once all ranks can update theirs.
func (o *scattered) apply(x *stepper, rate, factor float64) error {
	o.due = pendingUpdate{x.st.step + 1, rate, factor}
	x.bill.charge(&x.bill.optimizer)
	x.doing.set(waits)
	err := x.comm.Barrier()
	x.doing.set(works)
	x.bill.charge(&x.bill.comm)
	if err != nil {
		return err
	}
	return o.complete(x.st.step + 1)
}

// complete does the update that is due, if it leads to a state of so many steps.
func (o *scattered) complete(steps int) error {
	due := o.due
	if due.steps == 0 || due.steps != steps {
		return nil
	}
	o.due = pendingUpdate{}
	for i, p := range o.sharded.parts {
		if p.optimizer == nil {
			continue
		}
		if err := update(p.optimizer, due.rate, due.factor, p.tensors[:1], o.sums[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

// keepBest copies the parameters that are here, if the best validation was after this step. Each
// generation repeats it, because a part may come from a rank that had not got so far.
func (o *scattered) keepBest(st *State) {
	if o == nil || st.best == nil || st.record.counts[bestStep] != int64(st.step) {
		return
	}
	for _, p := range o.sharded.parts {
		copy(p.tensors[bestVersion].Data.Bytes, p.tensors[trainedVersion].Data.Bytes)
	}
}

func (o *scattered) missing() string {
	if o.lost < 0 {
		return ""
	}
	return "the parameter " + o.params[o.lost].Name
}
