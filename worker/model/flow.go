package model

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// flow is the forward pass of a traced program, such as a gorgonia graph, prepared for partitioning into segments.
// A traced program has no layers, so it may be cut between any two uses of weights. Several values may cross a cut,
// as with a long skip connection:
//
//	input ─[ w1 ]─x─[ w2 ]─x─[ w3 ]─+─[ loss ]
//	        └─────x────────x────────┘
//
// Only pinned operators have a fixed position in the sequence. The other operators depend only on inputs (a padding
// mask) or only on weights (a transposed matrix), and every segment that needs one computes it again.
type flow struct {
	ops     []*node // the pinned operators, in topological order
	results []*node // losses and outputs, which must reach the last segment
	seen    []*node
	reads   map[*node][]*node
	pinned  map[*node]bool
	uses    map[*node][]*node // the weights that each operator reads, directly or through unpinned operators
	learnt  map[*node]bool    // updated states; all readers of one must be in the same segment
	weights map[*node]bool    // parameters, states and stored tensors; true for the trainable ones
	trained map[*node]bool    // values that depend on weights; true if they need a gradient
}

// flow returns the tape's forward pass, with the operators in program order.
func (t *tape) flow(losses, outputs *node) *flow {
	o := t.emptyOutline()
	f := &flow{
		results: []*node{losses, outputs}, seen: t.seen, weights: o.weights, trained: o.trained,
		pinned: map[*node]bool{}, uses: map[*node][]*node{}, learnt: map[*node]bool{},
	}
	for n := range f.weights {
		f.uses[n] = []*node{n}
	}
	for _, n := range slices.Concat(t.learnt...) {
		f.learnt[n] = true
	}
	varies := map[*node]bool{t.mask: true} // values that change from batch to batch
	for _, n := range t.inputs {
		varies[n] = true
	}
	ends := slices.Concat(f.results, f.seen)
	all := t.live(ends)
	f.reads, _ = t.readers(all)
	for _, n := range all {
		pinned := slices.Contains(ends, n)
		for _, x := range f.reads[n] {
			if trained, depends := f.trained[x]; depends {
				f.trained[n] = f.trained[n] || trained
			}
			varies[n] = varies[n] || varies[x]
			pinned = pinned || f.pinned[x] || f.learnt[x]
			for _, w := range f.uses[x] {
				if !f.pinned[x] && !slices.Contains(f.uses[n], w) {
					f.uses[n] = append(f.uses[n], w)
				}
			}
		}
		// Pin a reduction such as an L2 penalty next to its matrix, because a scalar is cheap to send.
		reduces := n.shape.Size() == 1 && len(n.in) > 0 && n.in[0].shape.Size() > 1
		if pinned || len(f.uses[n]) > 0 && (varies[n] || reduces) {
			f.pinned[n], f.ops = true, append(f.ops, n)
		}
	}
	return f
}

// deepestFirst reorders the operators so that the deepest operand of each is computed first. An operand's depth is
// the number of weight uses on the longest path to it. A shallow branch then runs just before its consumer, so its
// result need not be sent between pipeline stages.
func (f *flow) deepestFirst() *flow {
	depth := map[*node]int{} // number of weight uses on the longest path to each operator
	for _, n := range f.ops {
		for _, x := range n.in {
			depth[n] = max(depth[n], depth[x])
		}
		depth[n] += min(len(f.uses[n]), 1)
	}
	deeper := func(a, b *node) int { return cmp.Compare(depth[b], depth[a]) }
	visited := map[*node]bool{}
	f.ops = nil
	var visit func(n *node)
	visit = func(n *node) {
		if visited[n] || !f.pinned[n] {
			return
		}
		visited[n] = true
		for _, x := range slices.SortedStableFunc(slices.Values(n.in), deeper) {
			visit(x)
		}
		f.ops = append(f.ops, n)
	}
	for _, n := range slices.Concat(f.results, f.seen) {
		visit(n)
	}
	return f
}

// byWeight reorders the operators so that the first use of each weight comes as late as possible. For example, all
// time steps of a recurrent layer then run before the next layer starts. As a result, few weights are needed by
// more than one pipeline stage.
func (f *flow) byWeight() *flow {
	number := map[*node]int{} // 1-based index of each weight, in order of first use
	level := map[*node]int{}  // the highest such index that each operator depends on
	for _, n := range f.ops {
		for _, x := range n.in {
			level[n] = max(level[n], level[x])
		}
		for _, w := range f.uses[n] {
			if number[w] == 0 {
				next := len(number) + 1
				number[w] = next
			}
			level[n] = max(level[n], number[w])
		}
	}
	slices.SortStableFunc(f.ops, func(a, b *node) int { return cmp.Compare(level[a], level[b]) })
	return f
}

// outline splits the forward pass into segments. It cuts between consecutive uses of weights, at the point that the
// fewest elements cross.
func (f *flow) outline() outline {
	last := map[*node]int{} // the index of each value's last reader
	for i, n := range f.ops {
		for _, x := range f.reads[n] {
			last[x] = i
		}
	}
	for _, n := range f.results {
		last[n] = len(f.ops)
	}
	o := outline{weights: f.weights, trained: f.trained}
	var (
		now       segment
		from      int               // index at which the current segment starts
		at, least int               // best cut since the last weight (0 if none), and its size in elements
		crossing  int               // elements that would cross a cut before operator i
		until     int               // last reader of any updated state that has been read so far
		ending    = map[int]int{}   // number of elements by the index of their last reader
		uses      = map[*node]int{} // uses of each weight so far
	)
	for i, n := range f.ops {
		if now.first != "" && i > until && crossing > 0 && (at == 0 || crossing <= least) {
			at, least = i, crossing
		}
		for _, w := range f.uses[n] {
			if at > 0 {
				now.ops = f.withOperands(f.ops[from:at])
				o.segments = append(o.segments, now)
				in := slices.DeleteFunc(slices.Clone(f.ops[:at]), func(x *node) bool { return last[x] < at })
				now, from, at = segment{in: slices.Clone(in)}, at, 0
			}
			if now.first == "" {
				now.first, now.again = w.name, uses[w]
			}
			if f.learnt[w] {
				until = max(until, last[w])
			}
			uses[w]++
		}
		crossing -= ending[i]
		if last[n] > i {
			crossing += n.shape.Size()
			ending[last[n]] += n.shape.Size()
		}
	}
	now.ops = f.withOperands(f.ops[from:])
	o.segments = append(o.segments, now)
	return o
}

// withOperands returns the given pinned operators together with the unpinned operators that they need (see flow).
// Each unpinned operator is listed once, before its first consumer.
func (f *flow) withOperands(pinned []*node) (ops []*node) {
	listed := map[*node]bool{}
	var list func(n *node)
	list = func(n *node) {
		for _, x := range n.in {
			if x.op != nil && !f.pinned[x] && !listed[x] {
				listed[x] = true
				list(x)
			}
		}
		ops = append(ops, n)
	}
	for _, n := range pinned {
		list(n)
	}
	return ops
}

// pack rewrites the graph so that exactly one value crosses each boundary between pipeline chunks (runs). The
// earlier chunk concatenates the crossing values, and the later chunk slices them apart. The gradients then also
// cross in one message.
func (t *tape) pack(runs []segment, o outline, built nn.Built) (nn.Built, error) {
	var err error
	apply := func(with op.Op, in ...*node) *node {
		n := in[0]
		if err == nil {
			n, err = t.apply(with, none, in)
		}
		return n
	}
	arrived := map[*node]*node{} // the replacement of each value in the current run
	current := func(n *node) *node { return cmp.Or(arrived[n], n) }
	for i := 1; i < len(runs) && err == nil; i++ {
		var flat []*node
		trained := false
		for _, x := range runs[i].in {
			flat, trained = append(flat, apply(op.Reshape{To: op.DimsOf(-1)}, current(x))), trained || o.trained[x]
		}
		packed, at := flat[0], 0
		if len(flat) > 1 {
			packed = apply(op.Concat{}, flat...)
		}
		for _, x := range runs[i].in {
			part := packed
			if len(flat) > 1 {
				part = apply(op.Slice{Start: at, End: at + x.shape.Size(), Step: 1}, packed)
			}
			arrived[x], at = apply(op.Reshape{To: op.DimsOf(x.shape...)}, part), at+x.shape.Size()
		}
		for _, n := range runs[i].ops {
			for k, x := range n.in {
				n.in[k] = current(x)
			}
		}
		runs[i].in, o.trained[packed] = []*node{packed}, trained
	}
	built.Output.Of, built.Loss.Of = current(built.Output.Of.(*node)), current(built.Loss.Of.(*node))
	return built, err
}
