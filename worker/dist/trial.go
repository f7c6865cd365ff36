package dist

import (
	"fmt"
	"math"
	"reflect"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// Before the first step of a generation, all ranks run the loop's body on the same batch without updating the
// weights. They have the same weights, so their gradients must agree. If they do not, further trial passes
// distinguish random values, such as noise, from consistent differences between the ranks.

// trialPasses is how many times all ranks run the loop's body on the same batch before a persistent difference
// between their results fails the job (see loop.checkData).
const trialPasses = 8

// sketchTolerance is the relative difference up to which two ranks' summaries of a tensor count as equal, to allow
// for rounding on different CPUs.
const sketchTolerance = 1e-4

// check identifies one run of loop.checkData, which verifies that all ranks read the same dataset. A later loop
// with the same job membership, sample count and batch size skips that verification.
type check struct {
	generation         uint64
	samples, batchSize int
}

// sketch summarizes a tensor by its norm and its product with a fixed pseudo-random vector.
type sketch struct {
	Name             string
	Gradient         bool // the tensor is a weight's gradient, not the value of a node
	Projection, Norm float64
}

func sketchOf[T float32 | float64](name string, gradient bool, values []T) sketch {
	s := sketch{Name: name, Gradient: gradient}
	for i, value := range values {
		if x := float64(value); !math.IsNaN(x) && !math.IsInf(x, 0) {
			s.Projection += x * float64(int64(mix(uint64(i)))) / math.MaxInt64
			s.Norm += x * x
		}
	}
	if s.Norm = math.Sqrt(s.Norm); math.IsInf(s.Norm, 0) {
		s.Projection, s.Norm = 0, 0 // JSON has no infinity
	}
	return s
}

func sketchVector(name string, gradient bool, v kernels.Vector) sketch {
	if v.Type == kernels.Float32 {
		return sketchOf(name, gradient, kernels.As[float32](v))
	}
	return sketchOf(name, gradient, kernels.As[float64](v))
}

// sketchValue returns a compact summary of a gorgonia node's value, for comparison between ranks. The value may be
// a tensor view, and may hold integers.
func sketchValue(name string, v G.Value) sketch {
	if view, ok := v.(tensor.View); ok && view.IsMaterializable() {
		v = view.Materialize()
	}
	if data := vector(v); data.Len() > 0 {
		return sketchVector(name, false, data)
	}
	var values []float64
	add := func(x reflect.Value) {
		if x.CanInt() {
			values = append(values, float64(x.Int()))
		} else if x.CanUint() {
			values = append(values, float64(x.Uint()))
		}
	}
	if data := reflect.ValueOf(v.Data()); data.Kind() == reflect.Slice {
		for _, x := range data.Seq2() {
			add(x)
		}
	} else {
		add(data)
	}
	return sketchOf(name, false, values)
}

func (s sketch) near(other sketch) bool {
	bound := sketchTolerance * max(s.Norm, other.Norm)
	return math.Abs(s.Projection-other.Projection) <= bound && math.Abs(s.Norm-other.Norm) <= bound
}

// observe records summaries of a solver's gradients during a trial pass, in which all ranks get the same batch and
// compare their results. It also summarizes the graph's input nodes that have a value but are not synchronized by
// the job.
func (p *pass) observe(st *state, model []G.ValueGrad, grads []kernels.Vector) {
	var graphs []*G.ExprGraph
	for i, w := range model {
		p.sketches = append(p.sketches, sketchVector(nameOf(w), true, grads[i]))
		if n, ok := w.(*G.Node); ok && !slices.Contains(graphs, n.Graph()) {
			graphs = append(graphs, n.Graph())
		}
	}
	p.observeNodes(st, graphs)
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
		if c.reference, err = broadcastValue(s.Comm(), 0, sketches); err != nil || len(c.reference) == 0 {
			return err
		}
		c.first = match(c.reference, sketches)
		c.random, c.differs = make([]int64, len(c.first)), make([]int64, len(c.first))
		for i, own := range c.first {
			if !own.near(c.reference[i]) {
				c.differs[i] = int64(s.Rank()) + 1
			}
		}
		return s.Comm().AllReduce(kernels.Of(c.differs), kernels.Max)
	}
	for i, own := range match(c.first, sketches) {
		if !own.near(c.first[i]) {
			c.random[i] = 1
		}
	}
	return s.Comm().AllReduce(kernels.Of(c.random), kernels.Max)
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

// checkData verifies that all ranks compute the same gradients from the same batch, by running trial passes. It
// does so once per generation and dataset size, unless the check is disabled. It reports false if the program
// leaves the loop.
func (l *loop) checkData() bool {
	j := l.job
	due := check{l.generation, l.samples, l.batchSize}
	if j.size == 1 || j.SkipDataCheck || !l.verifies || j.checked == due {
		return true
	}
	j.checked = due
	j.state.discardGradients()
	var c comparison
	for n := 1; ; n++ {
		if !l.body(true) {
			return false
		}
		suspect := -1
		l.do(func(s session) error {
			if _, err := l.meet(s, signal{call: callEnd}); err != nil {
				return err
			}
			if err := c.add(s, l.pass.sketches); err != nil {
				return err
			}
			if suspect = c.suspect(); suspect >= 0 && n == trialPasses {
				return c.refusal(suspect)
			}
			return j.snapshot.Reload()
		})
		if suspect < 0 || l.pass.broken {
			return true
		}
	}
}
