package model

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A trace converts the compiled programs of a Batch back into a graph of nodes (a tape). Pipeline partitioning,
// activation checkpointing and gorun plan all need a tape. Tracing lets them support any front end, such as
// gorgonia graphs.
type trace struct {
	*tape
	train, predict *Planned           // compiled, without memory for activations
	leaves         map[*float32]*node // keyed by memory address
	constants      map[string]*node   // keyed by shape and contents
	entries        []entry            // in program order
	listed         map[*node]bool     // the nodes that are in entries
}

// newTrace compiles a batch's passes, and puts its inputs, parameters and states on a tape.
func newTrace(b *Batch) (*trace, error) {
	train, predict, err := b.Load(dryRun{})
	if err != nil {
		return nil, fmt.Errorf("the model does not compile to a program of operators: %w", err)
	}
	describes := &Batch{
		Inputs: b.Inputs, Indices: b.Indices, Features: b.Features, Mask: b.Mask, Targets: b.Targets,
		Notice: b.Notice, Optional: b.Optional, Before: b.Before, After: b.After,
	}
	r := &trace{
		tape:   &tape{applied: map[call]*node{}, traced: describes},
		leaves: map[*float32]*node{}, constants: map[string]*node{}, listed: map[*node]bool{},
	}
	r.train, _ = train.(*Planned)
	r.predict, _ = predict.(*Planned)
	if r.train == nil || r.predict == nil {
		return nil, fmt.Errorf("the model's pass is a %T, not a program of operators", train)
	}
	r.mask = r.leaf("mask", op.Shape{len(b.Mask)}, b.Mask)
	r.weights = r.mask
	if b.Targets != nil {
		r.weights = r.leaf("mask", op.Shape{len(b.Mask)}, b.Targets.Weights)
	}
	r.inputs, r.params.nodes, r.states.nodes = r.leavesOf(b.Inputs), r.leavesOf(b.Params), r.leavesOf(b.States)
	return r, nil
}

// leaf returns the leaf node for the memory that starts at data, and creates it with the given name on the first
// call. If calls for the same address differ in size, the node takes the largest. This happens because a program
// may have more rows than its Batch exposes.
func (r *trace) leaf(name string, s op.Shape, data []float32) *node {
	n := r.leaves[&data[0]]
	if n == nil {
		n = r.node(node{name: name})
		r.leaves[&data[0]] = n
	}
	if len(data) > len(n.data) {
		n.shape, n.data = s, data
	}
	return n
}

func (r *trace) leavesOf(tensors []worker.Tensor) []*node {
	nodes := make([]*node, len(tensors))
	for i, t := range tensors {
		nodes[i] = r.leaf(t.Name, t.Shape, kernels.As[float32](t.Data))
	}
	return nodes
}

// read adds a program's instructions to the tape, and returns the nodes of its wanted values. Values that an
// earlier program already computed are reused.
func (r *trace) read(x *Planned) (wanted []*node, err error) {
	p := x.Program
	results := map[program.Value]*node{}
	value := func(v program.Value) (*node, error) {
		root := p.Tensors[v].Root
		n := results[root]
		if n == nil {
			n = r.given(p.Tensors[root], x.memory[root])
			results[root] = n
			r.list(n)
		}
		if n.shape.Equal(p.Tensors[v].Shape) {
			return n, nil
		}
		return r.add(op.Reshape{To: op.DimsOf(p.Tensors[v].Shape...)}, none, n)
	}
	savers := map[program.Span]program.Value{} // the latest result whose operator saved data in each span
	for _, c := range p.Code {
		in, saver := make([]*node, len(c.In)), none
		for i, v := range c.In {
			if in[i], err = value(v); err != nil {
				return nil, err
			}
			if by, ok := savers[c.Saved]; ok && by == v {
				saver = i
			}
		}
		if c.Op == nil {
			r.entries = append(r.entries, entry{Node: in[0], Param: p.Hooks[c.Hook].ID, Announce: true})
			continue
		}
		if _, saves := c.Op.(op.Saver); saves && c.Saved.Len > 0 {
			savers[c.Saved], saver = c.Out, none
		}
		if results[c.Out], err = r.add(c.Op, saver, in...); err != nil {
			return nil, err
		}
	}
	wanted = make([]*node, len(x.wanted))
	for i, v := range x.wanted {
		if wanted[i], err = value(v); err != nil {
			return nil, err
		}
	}
	return wanted, nil
}

// given returns the leaf node for a tensor that no instruction computes. That is either a constant, or a tensor in
// the caller's memory, such as an input or a parameter.
func (r *trace) given(t program.Tensor, memory []float32) *node {
	if t.Place != program.Constant {
		return r.leaf(t.Name, t.Shape, memory)
	}
	key := fmt.Sprint(t.Shape) + string(kernels.Of(t.Data).Bytes)
	if r.constants[key] == nil {
		r.constants[key] = r.node(node{name: t.Name, shape: t.Shape, data: t.Data})
	}
	return r.constants[key]
}

func (r *trace) add(o op.Op, saver int, in ...*node) (*node, error) {
	n, err := r.apply(o, saver, in)
	if err == nil {
		r.list(n)
	}
	return n, err
}

func (r *trace) list(n *node) {
	if !r.listed[n] {
		r.listed[n], r.entries = true, append(r.entries, entry{Node: n})
	}
}

// retrace implements network.record for a model that was created from a Source, by tracing its compiled programs.
// The returned tape holds only the forward pass, because the backward pass is later derived from it again. The
// tape's parameters and states are unallocated, and have initializers only if params is nil.
func retrace(source *origin, rows int, params, states []worker.Tensor) (*tape, nn.Built, error) {
	b, err := source.whole(rows, params, states)
	if err != nil {
		return nil, nn.Built{}, err
	}
	r, err := newTrace(b)
	if err != nil {
		return nil, nn.Built{}, err
	}
	if err := checkGradients(r.train.Program); err != nil {
		return nil, nn.Built{}, err
	}
	trained, err := r.read(r.train)
	if err != nil {
		return nil, nn.Built{}, err
	}
	predicted, err := r.read(r.predict)
	if err != nil {
		return nil, nn.Built{}, err
	}
	for _, l := range b.Learn {
		var learnt []*node
		for _, data := range l.States {
			learnt = append(learnt, r.leaves[&data[0]])
		}
		r.seen, r.learnt = append(r.seen, r.computed(trained[l.Wanted])), append(r.learnt, learnt)
		r.learn = append(r.learn, Learning{Size: l.Size, Update: l.Update})
	}
	losses, outputs := r.computed(trained[b.Losses]), r.computed(predicted[b.Outputs])
	for _, n := range r.live([]*node{losses}) {
		if n.op == (op.Pairwise{F: "+"}) && n.in[0].shape.Equal(n.in[1].shape) {
			n.op = op.Add{} // the gradient of Add does not keep the operands alive
		}
	}
	for _, n := range slices.Concat(r.params.nodes, r.states.nodes) {
		if params == nil {
			n.initial = copying(n.data)
		}
		if n.bound = slices.Contains(b.Optional, n.name); !n.bound {
			n.data = nil
		}
	}
	clear(r.applied) // discard the source's own backward pass
	built := nn.Built{Output: nn.Value{Shape: outputs.shape, Of: outputs}, Loss: nn.Value{Shape: losses.shape, Of: losses}}
	return r.tape, built, nil
}

// computed returns n if it is an operator's result, or a new op.Copy of n if it is a leaf. The result therefore
// belongs to exactly one pipeline stage, whereas a leaf may be held by several.
func (t *tape) computed(n *node) *node {
	if n.op != nil {
		return n
	}
	return t.node(node{shape: n.shape, op: op.Copy{}, in: []*node{n}, saver: none})
}

// copying returns a function that fills a tensor with data.
func copying(data []float32) func(to []float32) { return func(to []float32) { copy(to, data) } }

// opaque is an operator that runs external code. It may have state, and its Backward does not return its gradient.
type opaque interface{ Opaque() }

// checkGradients returns an error if the backward pass cannot be derived from the instructions of p's forward pass.
// There are two such cases. An opaque operator does not describe its gradient. An op.Alias other than Reshape
// compiles to no instruction, so its gradient would be lost.
func checkGradients(p *program.Program) error {
	for _, c := range p.Code {
		if _, is := c.Op.(opaque); is {
			return fmt.Errorf("%v runs on gorgonia's own code, so the graph can't be cut into stages or planned: "+
				"write it as an op.Op for graph.Apply", c.Op)
		}
	}
	for v, t := range p.Tensors {
		if t.Root != program.Value(v) && !strings.HasPrefix(t.Name, "op.Reshape{") {
			return fmt.Errorf("operator %s is an op.Alias, whose gradient is lost in a stage: remove its Alias method", t.Name)
		}
	}
	return nil
}

// dryRun is a device that loads a program without allocating memory, and cannot run it.
type dryRun struct{}

func (dryRun) Load(*program.Program) (program.Step, error) { return dryRun{}, nil }
func (dryRun) Bind(program.Value, []float32)               {}
func (dryRun) Run(op.Draw, func(int)) error                { return errNotCompiled }
func (dryRun) Read(program.Value) []float32                { return nil }
func (dryRun) Close() error                                { return nil }
