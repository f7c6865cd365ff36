package model

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/worker/internal/packing"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// A trimming says which operators of a pass can skip the trailing positions of each row without changing the pass's
// results. It is dead code elimination by position. Three operators read only the leading positions of a sequence:
//
//   - a cross-entropy, up to the last target that is not ignored;
//   - a slice along the sequence, as for BERT's first token;
//   - a weighted sum over the sequence, up to the last weight that is not 0, as for a decoder's last token.
//
// An operator whose readers all need only leading positions can skip the others, if it never reads a later position
// to compute an earlier one. Attention that is not causal reads up to the end of its mask. Any other operator reads
// all positions, so everything before it is computed in full.
//
// The gradient at a skipped position is 0, so an operator's backward pass runs in the same mode as the operator.
type trimming struct {
	batch   op.Shape             // B × T, from the network's input
	modes   map[int]packing.Mode // by node ID, which recomputed copies keep
	lengths *node                // the number of positions to compute in each row
}

// trimmings records which operators can skip trailing padding (see trimming) in each of a network's passes. A field
// is nil if its pass must compute all positions.
type trimmings struct {
	train, predict, score *trimming
	targets               *trimming // for Score after ScoreTargetsOnly; nil if score applies there too
}

// trimmings determines which operators can skip trailing padding in the training, inference and scoring passes of a
// network of nn layers.
func (t *tape) trimmings(built nn.Built) (all trimmings) {
	if input := built.Input.Shape; t.traced != nil || len(input) < 2 || input[1] < 2 {
		return all
	}
	batch, outputs, losses := built.Input.Shape[:2], built.Output.Of.(*node), built.Loss.Of.(*node)
	all.train = t.trimming(batch, append([]*node{losses}, t.seen...))
	all.predict = t.trimming(batch, []*node{outputs})
	all.score = t.trimming(batch, []*node{outputs, losses})
	if t.weights != t.mask && built.Target.Shape.Equal(batch) {
		all.targets = t.trimming(batch, []*node{losses}, outputs)
	}
	return all
}

// trimming determines which operators of a pass can skip trailing padding, and returns nil if none can. The pass's
// caller reads the nodes in results at all positions. It reads the nodes in leading only at the positions that the
// results depend on.
func (t *tape) trimming(batch op.Shape, results []*node, leading ...*node) *trimming {
	ops := t.live(slices.Concat(results, leading))
	a := analysis{trimming: trimming{batch: batch, modes: map[int]packing.Mode{}}, unknown: t.unknown(ops), least: 1}
	whole := map[*node]bool{} // the values that are read at all positions
	for _, n := range results {
		whole[n] = true
	}
	for _, n := range slices.Backward(ops) {
		if !whole[n] && a.isSequence(n) && a.trim(n) {
			continue
		}
		partly := a.readsLeading(n)
		for i, x := range n.in {
			whole[x] = whole[x] || i != partly
		}
	}
	for _, loss := range a.losses {
		if a.modes[loss.in[0].id] != packing.Padded {
			a.modes[loss.id] = packing.ByRow
		}
	}
	if len(a.modes) == 0 || len(a.labels)+len(a.masks) == 0 {
		return nil
	}
	a.lengths = t.rowLengths(packing.Lengths{Labels: len(a.labels), Least: a.least}, slices.Concat(a.labels, a.masks))
	return &a.trimming
}

// rowLengths returns a node that computes each sequence's length without padding, from the labels and masks in
// marks. Tensor-parallel shards all-reduce tensors without their padding, so they all use the lengths of shard 0.
// Their own lengths could differ on a replica that has no samples in this step, because its inputs are stale.
func (t *tape) rowLengths(l packing.Lengths, marks []*node) *node {
	apply := func(o op.Op, in ...*node) *node {
		return t.node(node{shape: marks[0].shape[:1], op: o, in: in, saver: none})
	}
	lengths := apply(l, marks...)
	if t.role.Part > 0 {
		lengths = apply(op.Scale{By: 0}, lengths)
	}
	if t.role.Parts > 1 {
		lengths = apply(op.Leave{}, lengths)
	}
	return lengths
}

// unknown returns the values that can't be computed from the batch alone, because they depend on weights, random
// numbers or other ranks. ops must be in topological order.
func (t *tape) unknown(ops []*node) map[*node]bool {
	unknown := map[*node]bool{}
	for n := range t.emptyOutline().weights {
		unknown[n] = true
	}
	for _, n := range ops {
		_, random := n.op.(op.Random)
		_, attends := n.op.(op.Attention) // it may include dropout
		unknown[n] = random || attends || runsOnce(n.op) || slices.ContainsFunc(n.in, func(x *node) bool { return unknown[x] })
	}
	return unknown
}

// analysis holds the working state for finding the operators that can skip padding (see trimming). It collects the
// labels and masks that determine the sequence lengths.
type analysis struct {
	trimming
	unknown       map[*node]bool
	labels, masks []*node
	least         int
	losses        []*node // the cross-entropies that read labels
}

// trim makes n's operator skip trailing padding, given that the readers of n need only the leading positions of
// each sequence. It returns false if the operator needs all positions of its operands to compute those.
func (a *analysis) trim(n *node) bool {
	mode, ok := packing.AllTokens, true
	switch o := n.op.(type) {
	case op.Linear, op.LayerNorm, op.RMSNorm, op.Rotary, op.Softmax, op.EmbeddingPart, op.Enter, op.Leave,
		op.ReLU, op.ReLUGradient, op.GELU, op.SiLU, op.Tanh, op.Sigmoid, op.Pointwise, op.Pairwise, op.Mul, op.Scale, op.Copy:
	case op.Embedding:
		ok = !o.Sparse // a sparse gradient has a fixed number of entries
	case op.Add:
		ok = len(n.in[1].shape) == 1 || n.in[1].shape.Equal(n.shape)
	case op.Reshape:
		ok = a.isSequence(n.in[0])
	case op.Concat:
		ok = o.Axis > 1
	case op.Slice:
		ok = o.Axis > 1
	case op.Keep:
		ok = o.Axis > 1
	case op.Spread:
		ok = o.Axis > 1
	case op.Dropout:
		mode = packing.ByRow
	case op.Attention:
		mode, ok = packing.ByRow, o.Causal || o.Masked && a.mark(&a.masks, n.in[1])
	default:
		ok = false
	}
	if ok {
		a.modes[n.id] = mode
	}
	return ok
}

// readsLeading returns the index of the operand of which n reads only the leading positions, or none.
func (a *analysis) readsLeading(n *node) int {
	switch o := n.op.(type) {
	case op.CrossEntropyIndex, op.CrossEntropyPart:
		if n.in[1].shape.Equal(a.batch) && a.mark(&a.labels, n.in[1]) {
			a.losses = append(a.losses, n)
			return 0
		}
	case op.Slice:
		if o.Axis == 1 && a.isSequence(n.in[0]) {
			a.least = max(a.least, o.End)
			return 0
		}
	case op.Product:
		if o == (op.Product{}) && n.in[0].shape.Equal(op.Shape{a.batch[0], 1, a.batch[1]}) && a.mark(&a.masks, n.in[0]) {
			return 1
		}
	}
	return none
}

// mark adds n to a list of values that determine the rows' lengths. It returns false if n can't be computed from
// the batch alone.
func (a *analysis) mark(list *[]*node, n *node) bool {
	if !a.unknown[n] && !slices.Contains(*list, n) {
		*list = append(*list, n)
	}
	return !a.unknown[n]
}

// isSequence reports whether n has a vector for each position of each row.
func (t *trimming) isSequence(n *node) bool { return len(n.shape) > 2 && n.shape[:2].Equal(t.batch) }

// mode returns whether and how n's operator skips padding, in the forward or the backward pass. If t is nil, no
// operator does.
func (t *trimming) mode(n *node) packing.Mode {
	if t == nil || n.op == nil {
		return packing.Padded
	}
	forward := cmp.Or(n.forward, n)
	if forward.forward != nil { // a custom operator's backward pass reuses this forward value, at all positions
		return packing.Padded
	}
	return t.modes[forward.id]
}

// packs reports whether the operator of n takes its operand i in packed form. A matrix of B × T holds a value for
// each position, such as a token ID, unless it is a weight that happens to have this shape.
func (t *trimming) packs(n *node, i int) bool {
	x := n.in[i]
	if t.mode(n) == packing.Padded {
		return false
	}
	switch cmp.Or(n.forward, n).op.(type) {
	case op.Linear:
		return t.isSequence(x)
	case op.Embedding, op.EmbeddingPart:
		return n.forward != nil || i == 1 // only the forward pass reads the table
	}
	return t.isSequence(x) || x.shape.Equal(t.batch)
}
