package model

import (
	"errors"
	"slices"

	"github.com/gorun-ml/gorun/internal/cost/sizing"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/op"
)

// Limits on the micro-batch sizes that Describe samples. Larger micro-batches have the same cost per row.
const (
	maxRows = 1024
	maxKept = 64 << 20 // activation elements
)

// Describe adds the memory sizes and run times of the network's layers to d, for gorun plan and the host memory
// check. It times individual operators and never runs a whole step. For a model created by Of, it allocates no
// memory for the parameters.
func (m *Model) Describe(r sizing.Request, d *sizing.Description) error {
	n := m.described()
	if n.source != nil && m.unfilled == nil {
		n.held = m.params
	}
	if n.source != nil && m.sketched == nil {
		if m.batch.rows > 0 && r.Busy == 0 { // the user's program still references the nodes of the last build
			return errors.New("cannot rebuild an already compiled graph for the memory check")
		}
		var err error
		if m.sketched, err = n.sketch(1, 2); err != nil {
			return worker.BadInput(err)
		}
	}
	n.sketched = m.sketched
	var splits []int
	for _, parts := range r.Splits(d.Own.Split) {
		_, err := n.sketch(parts, 2)
		switch {
		case err == nil:
			splits = append(splits, parts)
		case parts == 1 || parts == d.Own.Split:
			return err
		case d.Limit == "":
			d.Limit = err.Error()
		}
	}
	w := newStopwatch(r.Busy, m.host)
	d.Variants = make([]sizing.Variant, len(splits))
	for i, parts := range slices.Backward(splits) { // time small operators first, to extrapolate to large ones
		w.allow(len(splits))
		var err error
		if d.Variants[i], err = n.variant(parts, r, d, w); err != nil {
			return err
		}
	}
	return nil
}

// variant estimates the time and memory of the network's layers at several micro-batch sizes, for shard 0 of a
// tensor-parallel group with the given number of shards.
func (n network) variant(parts int, r sizing.Request, d *sizing.Description, w *stopwatch) (sizing.Variant, error) {
	v := sizing.Variant{Parts: parts, Starts: map[int][]int{}}
	sizes := []int{2}
	if r.Busy > 0 {
		sizes = []int{1, 2}
		for rows := 8; rows < 4*d.Batch && rows <= maxRows; rows *= 4 {
			sizes = append(sizes, max(min(rows, d.Batch), 3))
		}
	}
	for _, rows := range sizes {
		s, err := n.sketch(parts, rows)
		if err != nil && rows == 1 { // a batch norm may need at least two rows
			continue
		} else if err != nil {
			return v, err
		}
		if rows == 2 {
			s.cut(v.Starts, r.Stages(parts, d.Own.Stages), d.Chunks())
		}
		layers, kept := s.layers(w), 0.0
		v.Ties = s.addWeights(layers)
		v.Samples = append(v.Samples, sizing.Sample{Rows: rows, Layers: layers})
		for _, l := range layers {
			kept += l.Kept
		}
		if rows > 1 && kept > maxKept {
			break
		}
	}
	return v, nil
}

// A sketch is the graph of a training step with shapes but no tensor memory, used to estimate time and memory. It
// wraps the tape during differentiation to record which forward operator each backward node comes from.
type sketch struct {
	*tape
	network outline
	forward int            // ID of the last node before the backward pass
	origins []*node        // forward operator of each backward node, indexed by id - forward - 1
	heavy   map[*node]bool // gradients that cost as much as their forward operators
	entries []autodiff.Entry[*node]
	sparse  map[*node]bool        // parameters with sparse gradients
	cuts    map[string]worker.Cut // the tensors that tensor parallelism shards
}

func (n network) sketch(parts, rows int) (*sketch, error) {
	if n.sketched != nil && parts == 1 && rows == 2 {
		return n.sketched, nil
	}
	n.role = worker.Role{Parts: parts}
	t, built, err := n.record(rows, n.held, nil)
	if err != nil {
		return nil, err
	}
	losses := built.Loss.Of.(*node)
	seed := t.seed(losses)
	s := &sketch{tape: t, network: t.outline(built), forward: t.nodes, heavy: map[*node]bool{}, cuts: built.Cuts}
	train := autodiff.New[*node](s)
	if _, err := train.Want(losses); err != nil {
		return nil, err
	}
	if _, err := train.Backward(losses, seed, t.trained()); err != nil {
		return nil, err
	}
	s.entries, s.sparse = train.Entries, map[*node]bool{}
	for _, p := range train.Sparse() {
		s.sparse[t.params.nodes[p]] = true
	}
	return s, nil
}

// Differentiate differentiates n and records n as the origin of the new nodes.
func (s *sketch) Differentiate(n, grad *node) ([]*node, error) {
	grads, err := s.tape.Differentiate(n, grad)
	for s.forward+len(s.origins) < s.nodes {
		s.origins = append(s.origins, n)
	}
	for _, g := range grads[:min(len(grads), 2)] {
		s.heavy[g] = s.heavy[g] || g != grad
	}
	return grads, err
}

// origin returns the forward operator that a node of the backward pass belongs to.
func (s *sketch) origin(n *node) *node { return s.origins[min(n.id-s.forward, len(s.origins))-1] }

// cut partitions the network into balanced pipeline chunks, once for each candidate stage count in stages. The
// argument chunks is the number of chunks per stage. The results go into the map starts, which is keyed by the
// total number of chunks and lists the index of each chunk's first segment.
func (s *sketch) cut(starts map[int][]int, stages []int, chunks int) {
	loads := s.network.loads()
	for _, runs := range stages {
		if runs > 1 {
			runs *= chunks
		}
		if runs <= len(loads) {
			starts[runs] = balance(loads, runs)
		}
	}
}

// layers estimates the run time and the activations of each of the network's segments, timing operators with w.
func (s *sketch) layers(w *stopwatch) []sizing.Layer {
	layers := make([]sizing.Layer, len(s.network.segments))
	of, took, counted := map[*node]*sizing.Layer{}, map[*node]float64{}, map[*node]bool{}
	trains, final := map[*node]bool{}, map[*node]bool{}
	for _, e := range s.entries {
		trains[e.Node], final[root(e.Node)] = true, final[root(e.Node)] || e.Announce
	}
	for i, segment := range s.network.segments {
		l := &layers[i]
		l.In = float64(segment.crossing())
		for _, n := range segment.ops {
			if !trains[n] { // not part of training, like the gather of the outputs
				of[n] = l
				continue
			}
			of[n], took[n] = l, w.time(n, s.network.work(n), s.given)
			l.Forward, l.SumsForward, l.Recomputes = l.Forward+took[n], summed(l.SumsForward, n), l.Recomputes || n.block > 0
			if saver, ok := n.op.(op.Saver); ok {
				l.Kept += float64(saver.Saved(shapesOf(n.in)))
			}
		}
	}
	var again func(n *node, l *sizing.Layer)
	again = func(n *node, l *sizing.Layer) {
		if ns, left := took[n]; left && of[n] == l {
			delete(took, n)
			l.Again += ns
			for _, x := range n.in {
				again(x, l)
			}
		}
	}
	for _, e := range s.entries {
		n := e.Node
		if e.Announce || n.id <= s.forward {
			continue
		}
		l, touched := of[s.origin(n)], 0.0
		ns := w.time(n, s.work(n), s.given)
		l.SumsBackward = summed(l.SumsBackward, n)
		if final[n] {
			l.Weights += ns
		} else {
			l.Input, touched = l.Input+ns, numbers(n)
		}
		for _, x := range n.in {
			if x = root(x); x.id > s.forward {
				touched += numbers(x)
				continue
			}
			again(x, l)
			if x.op != nil && !counted[x] {
				l.Kept, counted[x] = l.Kept+numbers(x), true
			}
		}
		l.Scratch = max(l.Scratch, touched)
	}
	return layers
}

// work estimates the number of operations in a node of the backward pass.
func (s *sketch) work(n *node) int64 {
	from := s.origin(n)
	if _, attends := from.op.(op.Attention); attends && s.heavy[n] {
		return 2 * s.network.work(from)
	} else if s.heavy[n] {
		return s.network.work(from)
	}
	return s.network.work(n)
}

// given reports whether n may hold indices, such as token IDs. That is assumed for every value of the forward pass
// that does not depend on the weights, except for the padding mask.
func (s *sketch) given(n *node) bool {
	_, learnt := s.network.trained[n]
	return n.id <= s.forward && !learnt && n.name != "mask"
}

// summed appends the size of n to sums if n is a tensor-parallel all-reduce.
func summed(sums []float64, n *node) []float64 {
	if _, is := n.op.(op.Leave); is {
		return append(sums, numbers(n))
	}
	return sums
}

// root returns the node that owns the memory of n, following aliases.
func root(n *node) *node {
	if _, alias := n.op.(op.Alias); alias {
		return root(n.in[0])
	}
	return n
}

func numbers(n *node) float64 { return float64(n.shape.Size()) }
