package model

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/nn"
)

// outline is a network as a row of segments. One value alone passes from each to the next, and each has weights:
//
//	input ─[ embedding ]─x─[ attention ]─x─[ feed-forward ]─x─[ head, loss ]
//	                       └─────+─────┘   └──────+───────┘
//
// What follows from the inputs alone, such as a mask of padding, doesn't count: whoever needs it computes it.
type outline struct {
	segments []segment
	weights  map[*node]bool // parameters, states and stored tensors; true if it is trained
	trained  map[*node]bool // values that depend on weights; true if a gradient flows there
}

// segment is the operators between two places where a network can be cut.
type segment struct {
	in  []*node // what passes into it: nothing for the first, and several values only in a traced program
	ops []*node
	// Its first weight, and how many operators have read that before. Neither depends on rows or parts.
	first string
	again int
}

// crossing is the number of elements that pass into the segment.
func (s segment) crossing() (elements int) {
	for _, n := range s.in {
		elements += n.shape.Size()
	}
	return elements
}

// emptyOutline knows the tape's weights, and has no segments yet.
func (t *tape) emptyOutline() outline {
	o := outline{weights: map[*node]bool{}, trained: map[*node]bool{}}
	for _, n := range slices.Concat(t.states.nodes, t.stored.nodes) {
		o.weights[n], o.trained[n] = false, false
	}
	for _, n := range t.params.nodes {
		o.weights[n], o.trained[n] = true, true
	}
	return o
}

// outline finds the segments. Of several places between two weights it takes the last, which is after any pooling.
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
		uses  = map[*node]int{}  // of each weight so far
		now   segment
		from  int   // of ops, where now begins
		at    int   // the last place since the last weight
		value *node // that passes there; nil where there is none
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

// live lists the operators that some values need, in the order in which they were described.
func (t *tape) live(values []*node) []*node {
	ops := autodiff.Postorder(t, &node{in: values})
	ops = slices.DeleteFunc(ops, func(n *node) bool { return n.op == nil })
	slices.SortFunc(ops, func(a, b *node) int { return cmp.Compare(a.id, b.id) })
	return ops
}

// readers is what each operator reads, and the last reader of all that can't be in two stages. That is any
// computed value, and a state that is learnt, which counts as read by what it is learnt from.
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

// find is the segment that begins as one of another description does, or -1.
func (o outline) find(like segment) int {
	return slices.IndexFunc(o.segments, func(s segment) bool { return s.first == like.first && s.again == like.again })
}
