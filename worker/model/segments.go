package model

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/nn"
)

// An outline is a network viewed as a sequence of segments, the units from which pipeline stages and activation
// checkpointing blocks are formed. Each segment has weights and passes a single value to the next:
//
//	input ─[ embedding ]─x─[ attention ]─x─[ feed-forward ]─x─[ head, loss ]
//	                       └─────+─────┘   └──────+───────┘
//
// Values that depend only on the inputs, such as a padding mask, do not count. Each segment that needs one computes
// it.
type outline struct {
	segments []segment
	weights  map[*node]bool // parameters, embedding rows, states and stored tensors; true for the trainable ones
	trained  map[*node]bool // values that depend on weights; true if they need a gradient
}

// A segment holds the operators between two adjacent points at which the network can be cut into pipeline stages or
// activation checkpointing blocks.
type segment struct {
	in  []*node // its inputs: none for the first segment, and several only in a traced program
	ops []*node
	// The field first is the name of the segment's first weight. The field again counts how often that weight is
	// read before this segment. Together they identify the segment independently of the batch size and the
	// tensor-parallel degree.
	first string
	again int
}

// crossing returns the number of elements that cross the boundary into the segment, which is the total size of its
// inputs.
func (s segment) crossing() (elements int) {
	for _, n := range s.in {
		elements += n.shape.Size()
	}
	return elements
}

// emptyOutline returns an outline with the tape's weights and no segments.
func (t *tape) emptyOutline() outline {
	o := outline{weights: map[*node]bool{}, trained: map[*node]bool{}}
	for _, n := range slices.Concat(t.states.nodes, t.stored.nodes) {
		o.weights[n], o.trained[n] = false, false
	}
	for _, n := range t.trained() {
		o.weights[n], o.trained[n] = true, true
	}
	return o
}

// outline splits the network into segments. If there are several possible cuts between two weights, it picks the
// last, which comes after any pooling.
func (t *tape) outline(built nn.Built) outline {
	outputs := built.Output.Of.(*node)
	if t.traced != nil {
		return t.flow(built.Loss.Of.(*node), outputs).deepestFirst().byWeight().outline()
	}
	o := t.emptyOutline()
	ops := t.live(slices.Concat(t.seen, []*node{outputs, built.Loss.Of.(*node)}))
	reads, last := t.readers(ops)
	var (
		open  = map[*node]bool{} // values that later operators read
		uses  = map[*node]int{}  // uses of each weight so far
		now   segment
		from  int   // index in ops at which the current segment starts
		at    int   // the latest possible cut since the last weight
		value *node // the value that crosses that cut; nil if there is no cut
	)
	for i, n := range ops {
		if len(open) == 1 && n.id <= outputs.id {
			for x := range open {
				if x.op != nil && x.id >= ops[from].id {
					at, value = i, x
				}
			}
		}
		for _, x := range reads[n] {
			if trained, depends := o.trained[x]; depends {
				o.trained[n] = o.trained[n] || trained
			}
			if _, ok := o.weights[x]; !ok {
				continue
			}
			if value != nil {
				now.ops = ops[from:at]
				o.segments = append(o.segments, now)
				now, from, value = segment{in: []*node{value}}, at, nil
			}
			if now.first == "" {
				now.first, now.again = x.name, uses[x]
			}
			uses[x]++
		}
		for _, x := range append(slices.Clip(reads[n]), n) {
			if _, depends := o.trained[x]; depends && last[x] > n.id {
				open[x] = true
			} else {
				delete(open, x)
			}
		}
	}
	now.ops = ops[from:]
	o.segments = append(o.segments, now)
	return o
}

// live returns the operators that values depend on, in the order in which they were declared.
func (t *tape) live(values []*node) []*node {
	ops := autodiff.Postorder(t, &node{in: values})
	ops = slices.DeleteFunc(ops, func(n *node) bool { return n.op == nil })
	slices.SortFunc(ops, func(a, b *node) int { return cmp.Compare(a.id, b.id) })
	return ops
}

// readers returns the values that each operator reads. It also returns the ID of the last reader of each value that
// cannot be duplicated across pipeline stages: computed values and updated states. A state counts as read by the
// operator that computes its batch statistics.
func (t *tape) readers(ops []*node) (reads map[*node][]*node, last map[*node]int) {
	reads, last = map[*node][]*node{}, map[*node]int{}
	learnt := slices.Concat(t.learnt...)
	for _, n := range ops {
		reads[n] = n.in
		for i, seen := range t.seen {
			if seen == n {
				reads[n] = slices.Concat(reads[n], t.learnt[i])
			}
		}
		for _, x := range reads[n] {
			if x.op != nil || slices.Contains(learnt, x) {
				last[x] = n.id
			}
		}
	}
	return reads, last
}

// find returns the index of the segment that corresponds to the given segment from another build of the network, or
// -1 if there is none.
func (o outline) find(like segment) int {
	return slices.IndexFunc(o.segments, func(s segment) bool { return s.first == like.first && s.again == like.again })
}
