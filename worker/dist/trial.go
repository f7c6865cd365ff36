package dist

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/transfer"
	G "gorgonia.org/gorgonia"
)

// After the first step of a generation, all ranks repeat the loop's body on the same batch without updating the
// weights. They have the same weights, so their gradients must agree. If they do not, further trial passes
// distinguish random values, such as noise, from consistent differences between the ranks.

// trialPasses is how many times all ranks run the loop's body on the same batch before a persistent difference
// between their results fails the job (see loop.checkData).
const trialPasses = 8

// dataset identifies the loops that probably read the same data.
type dataset struct{ samples, batchSize int }

// check records when the ranks have compared a dataset. They do so in each generation, and once more in the second
// epoch, because many programs shuffle their data at the end of an epoch.
type check struct {
	generation uint64
	epoch      int
	repeated   bool // it was compared in two epochs
	differs    bool // the user was warned of a difference
}

// observe records summaries of a solver's gradients during a trial pass, in which all ranks get the same batch and
// compare their results. It also summarizes the graph's input nodes that have a value but are not synchronized by
// the job.
func (p *pass) observe(st *state, params []parameter) {
	for _, param := range params {
		p.sketches = append(p.sketches, sketchVector(nameOf(param.learnable), true, param.grad))
	}
	p.observeNodes(st, graphsOf(params))
}

func graphsOf(params []parameter) (graphs []*G.ExprGraph) {
	for _, param := range params {
		if n, ok := param.learnable.(*G.Node); ok && !slices.Contains(graphs, n.Graph()) {
			graphs = append(graphs, n.Graph())
		}
	}
	return graphs
}

func (p *pass) observeNodes(st *state, graphs []*G.ExprGraph) {
	for _, g := range graphs {
		for _, n := range g.Inputs() {
			if v := n.Value(); v != nil && st.find(vector(v)) == nil {
				p.sketches = append(p.sketches, sketchValue(nameOf(n), v))
			}
		}
	}
}

// untracked is a summary (see sketch) of the nodes that have a value before the first loop but are not synchronized
// or saved by the job. Checkpoints include the summary, so that a resumed job can detect that those values have
// changed. This serves single-rank jobs, which have no other ranks to compare with.
type untracked struct{ own, job [2]float64 }

func (u *untracked) record(st *state) {
	var p pass
	p.observeNodes(st, st.graphs())
	for _, s := range p.sketches {
		u.own[0], u.own[1] = u.own[0]+s.Projection, u.own[1]+s.Norm
	}
	u.job = u.own
	st.add(extraPrefix+"dist.unkept", []int{len(u.job)}, kernels.Of(u.job[:]))
}

func (u *untracked) changed() bool {
	return !sketch{Projection: u.own[0], Norm: u.own[1]}.near(sketch{Projection: u.job[0], Norm: u.job[1]})
}

// comparison accumulates the results of comparing the ranks' tensors over several trial passes. Its slices are
// indexed like the tensor summaries (sketches) of rank 0's first pass.
type comparison struct {
	reference []sketch // rank 0's sketches from the first pass
	first     []sketch // this rank's sketches from the first pass
	random    []int64  // 1 if the tensor has changed between two passes on some rank
	differs   []int64  // 1 + a rank whose tensor differs from rank 0's, or 0
}

// match reorders this rank's tensor summaries (own) to line up with those in reference. Summaries are matched by
// name, and in order among equal names. If own has no match for one, as when the ranks' graphs have different
// nodes, the result has the reference summary in its place.
func match(reference, own []sketch) []sketch {
	type key struct {
		name     string
		gradient bool
	}
	byName := map[key][]sketch{}
	for _, s := range own {
		k := key{s.Name, s.Gradient}
		byName[k] = append(byName[k], s)
	}
	matched := slices.Clone(reference)
	for i, s := range reference {
		if k := (key{s.Name, s.Gradient}); len(byName[k]) > 0 {
			matched[i], byName[k] = byName[k][0], byName[k][1:]
		}
	}
	return matched
}

// add adds the tensor summaries from one trial pass to the comparison. Those of the first pass are compared with
// rank 0's, to find the tensors that differ between ranks. Those of later passes are compared with this rank's
// first pass, to find the tensors that are random. It is collective.
func (c *comparison) add(s session, sketches []sketch) (err error) {
	s.Waiting(true)
	defer s.Waiting(false)
	if c.first == nil {
		if c.reference, err = transfer.Value(s.comm, 0, sketches); err != nil || len(c.reference) == 0 {
			return err
		}
		c.first = match(c.reference, sketches)
		c.random, c.differs = make([]int64, len(c.first)), make([]int64, len(c.first))
		for i, own := range c.first {
			if !own.near(c.reference[i]) {
				c.differs[i] = int64(s.comm.Rank()) + 1
			}
		}
		return s.comm.AllReduce(kernels.Of(c.differs), kernels.Max)
	}
	for i, own := range match(c.first, sketches) {
		if !own.near(c.first[i]) {
			c.random[i] = 1
		}
	}
	return s.comm.AllReduce(kernels.Of(c.random), kernels.Max)
}

// suspect returns the index of the tensor to blame for a difference between ranks: one that differs and is not
// known to be random. It prefers a node's value to a gradient, because the value is nearer to the cause. It returns
// -1 if there is no such tensor, or if all gradients agree.
func (c *comparison) suspect() int {
	node, gradient, gradientsAgree := -1, -1, true
	for i, s := range slices.Backward(c.reference) {
		if c.differs[i] == 0 {
			continue
		}
		gradientsAgree = gradientsAgree && !s.Gradient
		switch {
		case c.random[i] != 0:
		case s.Gradient:
			gradient = i
		default:
			node = i
		}
	}
	switch {
	case gradientsAgree:
		return -1
	case node >= 0:
		return node
	}
	return gradient
}

func (c *comparison) refusal(i int) error {
	const data = "read the same data on all ranks (the order of a Go map and an unseeded shuffle differ in each process), " +
		"or set job.SkipDataCheck if the difference is intended"
	s, rank := c.reference[i], c.differs[i]-1
	if s.Gradient {
		return disagreement{fmt.Errorf("ranks 0 and %d compute different gradients of %s from the same batch: %s", rank, s.Name, data)}
	}
	return disagreement{fmt.Errorf("node %s differs between ranks 0 and %d for the same batch: "+
		"if it is a frozen weight, pass it to job.Keep; otherwise %s", s.Name, rank, data)}
}

// trialDue reports whether this rank wants the ranks to compare their data after the current step.
func (l *loop) trialDue() bool {
	j := l.job
	c := j.checks[dataset{l.samples, l.batchSize}]
	// An epoch's first step is avoided, because programs update their schedules there.
	laterEpoch := c.epoch != l.at.EpochsBefore+l.at.Epoch && (l.at.Batch > 0 || l.at.batches() <= j.size)
	return j.size > 1 && l.kind == shared && !j.SkipDataCheck && (c.generation != j.link.generation.Load() || !c.repeated && laterEpoch)
}

// checkData verifies that all ranks compute the same gradients from the same batch, if they have agreed to do so. A
// failure cancels the check. checkData reports false if the program leaves the loop.
func (l *loop) checkData() bool {
	if l.trialIn == 0 {
		return true
	}
	j, generation, last := l.job, l.trialIn, l.pass.record
	l.trialIn = 0
	data := dataset{l.samples, l.batchSize}
	before := j.checks[data]
	now := check{generation: generation, epoch: last.EpochsBefore + last.Epoch, differs: before.differs}
	now.repeated = before.repeated || before.generation != 0 && before.epoch != now.epoch
	defer j.state.restoreGradients(j.state.saveGradients())
	var c comparison
	for n, suspect := 1, 0; n <= trialPasses && suspect >= 0; n++ {
		if !l.repeat(&last, true) {
			return false
		}
		suspect = -1
		j.link.do(func(s session) error {
			if s.Generation() != generation {
				return nil
			}
			if _, err := j.meet(s, signal{call: call{Kind: callEnd}}); err != nil {
				return err
			}
			if err := c.add(s, l.pass.sketches); err != nil {
				return err
			}
			if suspect = c.suspect(); suspect >= 0 && n == trialPasses {
				// Ranks that agreed in an earlier epoch have the same samples, in different orders. They still learn.
				reshuffled, err := transfer.Value(s.Comm(), 0, before.generation == generation || before.differs)
				if err != nil || !reshuffled {
					return cmp.Or(err, c.refusal(suspect))
				}
				now.differs = true
				j.note("warning: the ranks' batches differ after the first epoch, so they repeat some samples and skip others: " +
					"shuffle with Batch.Shuffled, or with the same seed on all ranks")
				j.printNotes(s)
			}
			j.checks[data] = now
			return nil
		})
	}
	return !l.at.loopEnded() || l.repeat(&last, false) // the code after the loop may read this rank's own results
}

// hashedUpdates is the number of updates at the start of a job in which the ranks check that their batches differ.
// In an implicit loop, they may not have the same weights before the second.
const hashedUpdates = 2

// hashBatch returns a hash that is equal on ranks that have read the same samples, or 0 if no comparison is due.
func (l *loop) hashBatch(params []parameter) (hash uint32) {
	j := l.job
	if j.size == 1 || l.pass.padding || l.at.Updates >= hashedUpdates {
		return 0
	}
	if len(j.state.dropouts) == 0 {
		for _, p := range params {
			hash = kernels.CRC32C(hash, p.grad.Bytes)
		}
		return hash
	}
	var inputs pass // each rank has its own dropout masks, so the gradients always differ
	inputs.observeNodes(&j.state, graphsOf(params))
	for _, s := range inputs.sketches {
		hash += kernels.CRC32C(0, kernels.Of([]float64{s.Projection, s.Norm}).Bytes)
	}
	return hash
}

func (l *loop) warnOfSameBatch(s session) {
	if l.kind == shared {
		l.job.note("warning: all ranks have the same inputs or the same gradients from different batches: " +
			"read the samples of the batch that job.Batches yields, or more ranks do not help")
	} else {
		l.job.note("warning: all ranks train on the same samples: give each rank its own part of the data, chosen by job.Rank and job.Size")
	}
	l.job.printNotes(s)
}
