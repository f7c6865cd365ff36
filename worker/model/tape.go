package model

import (
	"cmp"
	"fmt"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
)

// none is the value of node.saver for an operator that reads no other operator's saved data.
const none = -1

// A node is a tensor of a network: either a leaf or the result of an operator.
type node struct {
	id    int
	name  string
	shape op.Shape
	data  []float32

	initial func(to []float32) // initializer of a parameter or state that is not yet allocated
	bound   bool               // a state that the user's program sets, so its memory never moves
	values  func() []float32   // loads a stored (frozen pretrained) tensor

	op    op.Op
	in    []*node
	saver int // index of the operand whose operator's Saved data this node reads, or none
	block int // the checkpointed block that contains the node, or 0

	forward *node // in the backward pass: the operator whose gradient computation this node is part of, or nil
}

// call identifies an operator and its operands. It is the key for common subexpression elimination.
type call struct {
	op    op.Op
	in    string
	saver int
}

// tape is the nn.Backend that records a network as a graph of nodes. Package autodiff differentiates that graph.
type tape struct {
	params, states leaves
	stored         leaves
	lookUps        lookUps
	known          bool // the parameters are already allocated
	frozen         func(name string) bool
	role           worker.Role
	mask           *node
	weights        *node // weights of the rows' losses: the mask, or Targets.Weights
	inputs         []*node
	traced         *Batch // the Batch that the tape was traced from, without its passes; or nil
	nodes          int
	learn          []Learning
	seen           []*node   // the batch statistics of each entry of learn
	learnt         [][]*node // the states of each entry of learn
	block          int       // the checkpointed block that is being recorded, or 0
	applied        map[call]*node
}

func (t *tape) node(n node) *node {
	t.nodes++
	n.id = t.nodes
	return &n
}

// Tensor records a leaf tensor.
func (t *tape) Tensor(k nn.Kind, name string, s nn.Shape, initial func(to []float32)) (any, error) {
	n := t.node(node{name: name, shape: s})
	if k == nn.Param && t.frozen(name) {
		k = nn.State
	}
	switch k {
	case nn.Mask:
		return t.mask, nil
	case nn.Param:
		return n, t.params.add(n, t.known, initial)
	case nn.State:
		return n, t.states.add(n, t.known, initial)
	}
	n.data = make([]float32, s.Size())
	if initial != nil {
		initial(n.data)
	}
	return n, nil
}

// Stored records a frozen tensor of the network's pretrained model (nn.Base). It is neither a parameter nor a
// state, because every rank reads it from the same file. Its values are loaded later, because estimating time and
// memory needs no values, and a pipeline stage needs only its own.
func (t *tape) Stored(name string, s nn.Shape, values func() []float32) (any, error) {
	n := t.node(node{name: name, shape: s, values: values})
	t.stored.nodes = append(t.stored.nodes, n)
	return n, nil
}

// Frozen reports whether the named tensor is frozen.
func (t *tape) Frozen(name string) bool { return t.frozen(name) }

// Op records an operator and returns its result.
func (t *tape) Op(o op.Op, _ nn.Shape, operands []nn.Value) (any, error) {
	return t.apply(o, none, nodesOf(operands))
}

// Learn records an update of buffers (states) from batch statistics, unless one of the buffers is frozen.
func (t *tape) Learn(seen nn.Value, states []nn.Value, u nn.Update) error {
	l := Learning{Size: seen.Shape.Size(), Update: u}
	for _, n := range nodesOf(states) {
		if t.frozen(n.name) {
			return nil
		}
		l.States = append(l.States, n.data)
	}
	t.learn, t.seen = append(t.learn, l), append(t.seen, seen.Of.(*node))
	t.learnt = append(t.learnt, nodesOf(states))
	return nil
}

func nodesOf(values []nn.Value) []*node {
	nodes := make([]*node, len(values))
	for i, v := range values {
		nodes[i] = v.Of.(*node)
	}
	return nodes
}

func (t *tape) apply(o op.Op, saver int, in []*node) (*node, error) {
	ids := make([]int, len(in))
	for i, n := range in {
		ids[i] = n.id
	}
	key := call{op: o, in: fmt.Sprint(ids), saver: saver}
	if n := t.applied[key]; n != nil {
		return n, nil
	}
	s, err := o.Shape(shapesOf(in))
	if err != nil {
		return nil, err
	}
	n := t.node(node{shape: s, op: o, in: in, saver: saver, block: t.block})
	t.applied[key] = n
	return n, nil
}

func shapesOf(nodes []*node) []op.Shape {
	shapes := make([]op.Shape, len(nodes))
	for i, n := range nodes {
		shapes[i] = n.shape
	}
	return shapes
}

// Operands returns the inputs of n.
func (t *tape) Operands(n *node) []*node { return n.in }

// Differentiable reports which operands of n have a gradient.
func (t *tape) Differentiable(n *node) []bool {
	of := n.op.Backward(shapesOf(n.in)).Of
	has := make([]bool, len(of))
	for i, step := range of {
		has[i] = step != op.None
	}
	return has
}

// Differentiate records all steps of the operator's Backward and returns the operands' gradients. A program runs
// only the steps that it needs.
func (t *tape) Differentiate(n, grad *node) ([]*node, error) {
	for sum := grad; sum.op != nil && sum.forward == nil; sum = sum.in[0] { // the nodes that Add made for grad
		sum.forward = n
	}
	backward := n.op.Backward(shapesOf(n.in))
	steps := make([]*node, len(backward.Steps))
	for i, s := range backward.Steps {
		operands, saver := make([]*node, len(s.To)), none
		for j, r := range s.To {
			earlier, isStep := r.Step()
			switch {
			case isStep:
				operands[j] = steps[earlier]
			case r == op.Given:
				operands[j] = grad
			case r == op.Result:
				operands[j] = n
				if _, saves := n.op.(op.Saver); saves {
					saver = j
				}
			default:
				operands[j] = n.in[r]
			}
		}
		var err error
		if steps[i], err = t.apply(s.Op, saver, operands); err != nil {
			return nil, fmt.Errorf("gradient of %s: %w", n.place(), err)
		}
		steps[i].forward = cmp.Or(steps[i].forward, n)
	}
	grads := make([]*node, len(n.in))
	for i, s := range backward.Of {
		switch s {
		case op.None:
		case op.Same:
			grads[i] = grad
		default:
			grads[i] = steps[s]
		}
	}
	return grads, nil
}

// Add returns the sum of gradient terms.
func (t *tape) Add(terms []*node) (sum *node, err error) {
	sum = terms[0]
	for _, n := range terms[1:] {
		if sum, err = t.apply(op.Pairwise{F: "+"}, none, []*node{sum, n}); err != nil {
			return nil, err
		}
	}
	return sum, nil
}

// Sparse reports whether grad is the sparse gradient of an embedding table.
func (t *tape) Sparse(grad *node) bool {
	_, ok := grad.op.(op.Sparse)
	return ok
}

// Check implements autodiff.Graph. It always returns nil, because every leaf of a tape can be read.
func (t *tape) Check(*node) error { return nil }

// Place describes a node for an error message.
func (t *tape) Place(n *node) string { return n.place() }

func (n *node) place() string {
	if n.op == nil {
		return n.name
	}
	s := fmt.Sprintf("operator %s on", op.Name(n.op))
	for _, shape := range shapesOf(n.in) {
		s += fmt.Sprintf(" %v", []int(shape))
	}
	return s
}
