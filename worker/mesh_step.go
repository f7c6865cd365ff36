package worker

import (
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// teamStep is the memory that a team needs for a step.
type teamStep struct {
	words    []int64 // the control word, then roleWords for each role
	length   float64 // of all roles' gradients
	squares  optim.Squares
	gathered []float32 // a tied gradient of each stage
	own      pendingSums
	passive  pendingSums // of the role that is fed to this rank
	fed      *buckets    // where those arrive
	ahead    []byte      // the buffers that the passive twin is sent
}

// What the control word has for each role. Other roles send the least number there, so the maximum is the role's own.
const (
	roleLoss = iota
	roleSquares
	roleHash
	roleInverse
	roleWords
)

// pendingSums is all that a role's state needs for a step, but the lastUpdate. Its gradients lie in buckets, which
// the pool keeps until the next generation has made its own.
type pendingSums struct {
	st      *State
	grads   []Tensor
	seen    []float32 // by an Observer, on an active rank
	buffers []byte    // its buffers after the step, on a passive one
}

// lastUpdate is what the optimizers were given in the last step.
type lastUpdate [3]float64

const (
	lastRate = iota
	lastFactor
	lastApplied // 1, or 0 where the step was skipped
)

func (r *roles) equip(x *stepper) (err error) {
	t, st := r.team, x.st
	if err := t.freeCopy(); err != nil {
		return err
	}
	x.team = t
	t.teamStep = teamStep{words: make([]int64, words+roleWords*r.count()), own: pendingSums{st: st, grads: x.buckets.grads, seen: x.buckets.seen}}
	if t.feeds {
		if x.sees != nil { // else its buffers never change
			t.ahead = make([]byte, bytesIn(st.model[len(x.params):]))
		}
		if err := t.pipe.Send(kernels.Of([]int64{int64(len(t.ahead))})); err != nil {
			return err
		}
	}
	if t.feed == nobody {
		return nil
	}
	d, ahead := r.catalogue[t.feed], []int64{0}
	if err := t.pipe.Receive(kernels.Of(ahead)); err != nil {
		return err
	}
	if t.spare() {
		t.fed, x.sees = x.buckets, nil
	} else {
		st = r.copies[t.feed]
		if t.fed, err = newBuckets(contents{params: st.model[:d.Params], order: d.Order}, x.limits, x.buckets.memory); err != nil {
			return err
		}
	}
	t.passive = pendingSums{st: st, grads: t.fed.grads, buffers: make([]byte, ahead[0])}
	return nil
}

// freeCopy gives back the buckets of a second copy.
func (t *team) freeCopy() error {
	if t.fed == nil || t.spare() {
		return nil
	}
	return t.fed.free()
}

// reduce is stepper.reduce for a divided model.
func (t *team) reduce(x *stepper, step Step, read Row, w word) (word, error) {
	t.pending = t.pending[:0]
	if !t.spare() {
		t.bill = &x.bill
		loss, err := x.pass(step, read)
		t.bill = nil
		if err == nil {
			err = x.judge(loss)
		}
		if err != nil {
			return word{}, err
		}
	}
	if x.odd != 0 {
		w[wordNonFinite] = int64(t.world.Rank())<<32 | x.odd
	}
	x.doing.set(waits)
	defer x.doing.set(works)
	x.bill.charge(&x.bill.compute)
	w[wordWork] = x.bill.work()
	if err := t.complete(x, step.Weight); err != nil {
		return word{}, err
	}
	x.markIgnored(&w)
	all, err := t.agree(x, w)
	if err == nil {
		err = x.ignored.sum(t.world, &all)
	}
	x.bill.settle(all[wordWork], w[wordWork])
	x.bill.charge(&x.bill.comm)
	return all, err
}

// complete returns when this rank has the sums for all states that it holds.
func (t *team) complete(x *stepper, weight int) error {
	if !t.spare() {
		x.start(len(x.buckets.list) - 1)
		if err := x.route.finish(true); err != nil {
			return err
		}
		// From three twins on, the order of a sum depends on its place in the bucket. Parts would drift apart.
		if t.replicas > 2 {
			if err := t.fromFirstPart(x.buckets.grads); err != nil {
				return err
			}
		}
		if err := t.sumTies(x.buckets.grads); err != nil {
			return err
		}
	}
	if err := t.relay(x, weight); err != nil {
		return err
	}
	if !t.spare() {
		t.pending = append(t.pending, t.own)
	}
	if t.feed != nobody {
		t.pending = append(t.pending, t.passive)
	}
	return nil
}

// sumTies adds up the gradients of tied parameters. More than two are added in the order of their stages, so
// that all replicas get the same bits, whatever their hosts.
func (t *team) sumTies(grads []Tensor) error {
	for _, x := range t.ties {
		if !x.trained {
			continue
		}
		if t.tied.Size() == 2 {
			if err := t.tied.AllReduce(grads[x.index].Data, kernels.Sum); err != nil {
				return err
			}
			continue
		}
		n := x.tensor.Bytes / kernels.Float32.Size()
		if len(t.gathered) < n*t.tied.Size() {
			t.gathered = make([]float32, n*t.tied.Size())
		}
		own := kernels.Of(t.gathered[n*t.tied.Rank():][:n])
		if x.index >= 0 {
			own = grads[x.index].Data
		}
		if err := t.tied.AllGather(kernels.Of(t.gathered[:n*t.tied.Size()]), own); err != nil {
			return err
		}
		sum := kernels.Of(t.gathered[n*x.stages[0]:][:n]).Bytes
		for _, stage := range x.stages[1:] {
			kernels.Fold(kernels.Sum, kernels.Float32, sum, kernels.Of(t.gathered[n*stage:][:n]).Bytes)
		}
		copy(own.Bytes, sum)
	}
	return nil
}

// relay sends a passive twin the sums, and receives those that this rank is passive for. Buckets go in turn,
// because ranks with second copies form a ring.
func (t *team) relay(x *stepper, weight int) (err error) {
	var out, in int
	if t.feeds {
		out = len(x.buckets.list)
	}
	if t.feed != nobody {
		in = len(t.fed.list)
	}
	for k := 0; k < max(out, in) && err == nil; k++ {
		if k < out {
			err = t.pipe.Send(kernels.Of(x.buckets.gradients(k)))
		}
		if k < in && err == nil {
			err = t.pipe.Receive(kernels.Of(t.fed.gradients(k)))
		}
	}
	if len(t.ahead) > 0 && err == nil {
		t.foresee(x, weight)
		err = t.pipe.Send(kernels.Of(t.ahead))
	}
	if len(t.passive.buffers) > 0 && err == nil {
		err = t.pipe.Receive(kernels.Of(t.passive.buffers))
	}
	return err
}

// foresee puts into ahead what an Observer's buffers will be after this step, and leaves them as they are.
// A passive twin has no model that could compute that.
func (t *team) foresee(x *stepper, weight int) {
	buffers, at := x.st.model[len(x.params):], 0
	for _, b := range buffers {
		at += copy(t.ahead[at:], b.Data.Bytes)
	}
	x.sees.Absorb(x.buckets.seen, weight)
	at = 0
	for _, b := range buffers {
		exchangeBytes(b.Data.Bytes, t.ahead[at:])
		at += len(b.Data.Bytes)
	}
}

// agree exchanges the control words of all ranks. With them come the whole model's loss and norm, and whether twins differ.
func (t *team) agree(x *stepper, w word) (all word, err error) {
	for i := range t.words {
		t.words[i] = math.MinInt64
	}
	copy(t.words, w[:])
	own := t.words[words+roleWords*t.roles.role:]
	own[roleHash], own[roleInverse] = w[wordHash], w[wordInverse]
	if t.replica == 0 {
		t.squares = optim.Squares{}
		if x.st.ClipNorm != 0 {
			for _, i := range t.counted {
				t.squares.Add(kernels.As[float32](x.buckets.grads[i].Data))
			}
		}
		own[roleLoss], own[roleSquares] = int64(math.Float32bits(*x.buckets.loss)), int64(math.Float64bits(t.squares.Sum()))
	}
	if err := t.world.AllReduce(kernels.Of(t.words), kernels.Max); err != nil {
		return all, err
	}
	copy(all[:], t.words)
	all[wordHash], all[wordInverse] = 0, ^0
	loss, squares := float32(0), 0.0
	for role := range t.count() {
		of := t.words[words+roleWords*role:]
		if role%t.role.Parts == 0 {
			loss += math.Float32frombits(uint32(of[roleLoss]))
		}
		squares += math.Float64frombits(uint64(of[roleSquares]))
		if of[roleHash] != ^of[roleInverse] {
			all[wordHash] = 1
		}
	}
	*x.buckets.loss, t.length, t.last = loss, math.Sqrt(squares), lastUpdate{}
	return all, nil
}

// apply updates all states that this rank holds.
func (r *roles) apply(_ *stepper, rate, factor float64) error {
	r.last = lastUpdate{lastRate: rate, lastFactor: factor, lastApplied: 1}
	for _, p := range r.pending {
		if err := update(p.st.Optimizer, rate, factor, p.st.model[:len(p.grads)], p.grads); err != nil {
			return err
		}
		next := p.buffers
		for _, b := range p.st.model[len(p.grads):] {
			next = next[copy(b.Data.Bytes, next):]
		}
	}
	return nil
}

// rollForward does to this rank's tensors what others have done in the last step. The counts are theirs already.
func (r *roles) rollForward(st *State) error {
	if r.last[lastApplied] != 0 {
		if err := r.apply(nil, r.last[lastRate], r.last[lastFactor]); err != nil {
			return err
		}
		if seen := r.pending[0].seen; len(seen) > 0 {
			st.Model.(Observer).Absorb(seen, st.after.weight)
		}
	}
	return st.follow()
}
