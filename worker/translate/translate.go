// Package translate makes operators of the nodes of ONNX graphs: a file for each family of nodes,
// and one table that names them all.
//
// Shapes are known while a graph is translated, so that whatever hangs from them and from constants
// only is computed here. The rest becomes a program. Each number is computed in the type that the
// graph gives it, and the program knows whether the rows of a batch stay apart.
//
// Serving and training share the table. For training, some tensors are parameters instead of
// constants, and the operators have gradients.
package translate

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Input is what the program is told of an input: its shape has no open dimension any more. With
// numbers, as Read puts them into memory, the program is for these alone.
type Input struct {
	Name    string
	Type    onnx.Type
	Shape   op.Shape
	Numbers []float32
}

// Memory is room for the numbers of an input, all 0.
func (in Input) Memory() []float32 { return memory(in.Shape.Size(), holds(in.Type)) }

// Program is a graph that was translated for inputs of some shapes.
type Program struct {
	*program.Program
	In, Out []Value
	// Apart reports whether each row of the outputs, their first dimension, hangs from the same
	// row of the inputs alone. It says so only where the graph was translated for several rows.
	Apart bool
	// counted are the constants that rows meet, as they are for one row.
	counted []constant
}

// Numbers is what all results of a model may have together, for each row: half a GiB. A model that
// needs more was made to end the program.
const Numbers = 1 << 27

// longest is how many places a list has at most that says where numbers go.
const longest = 1 << 24

// Translate makes a program of a model. Constants are the model's, and may serve several programs.
// With rows over 1, the first dimension of every input is that many rows of a batch.
func Translate(m *onnx.Model, constants *Constants, inputs []Input, rows int) (*Program, error) {
	g := newGraph(m, constants, rows)
	p := &Program{}
	for _, in := range inputs {
		v, err := g.input(in)
		if err != nil {
			return nil, err
		}
		p.In = append(p.In, v)
	}
	if err := g.nodes(); err != nil {
		return nil, err
	}
	p.Apart = rows > 1
	for _, o := range m.Outputs {
		v, err := g.value(o.Name)
		if err != nil {
			return nil, err
		}
		v = g.enter(v)
		g.to.Want(v.of)
		p.Out = append(p.Out, v)
		p.Apart = p.Apart && g.apart(v)
	}
	p.counted = g.counted
	var err error
	p.Program, err = g.to.Compile()
	return p, err
}

func newGraph(m *onnx.Model, constants *Constants, rows int) *graph {
	return &graph{
		operators: operators, model: m, to: &program.Builder{}, constants: constants, values: make(map[string]Value), uses: uses(m), done: make(map[*onnx.Node]bool),
		readers: make(map[string]*onnx.Node),
		rows:    rows, most: max(rows, 1) * Numbers, entered: make(map[*float32]program.Value),
	}
}

// nodes enters all of the model's.
func (g *graph) nodes() error {
	for i := range g.model.Nodes {
		n := &g.model.Nodes[i]
		for _, in := range n.In {
			g.readers[in] = n
		}
	}
	for i := range g.model.Nodes {
		if n := &g.model.Nodes[i]; !g.done[n] {
			if err := g.node(n); err != nil {
				return fmt.Errorf("node %s (%s): %w", n.Name, n.Op, err)
			}
		}
	}
	return nil
}

// graph is a model while it is translated.
type graph struct {
	operators family // all that are known, which graphs within nodes need
	model     *onnx.Model
	constants *Constants
	to        *program.Builder
	values    map[string]Value
	uses      map[string]int
	readers   map[string]*onnx.Node // the last of each value
	done      map[*onnx.Node]bool   // nodes that an earlier one has taken in
	rows      int
	size      int // numbers of all results so far
	most      int
	entered   map[*float32]program.Value // constants that are in the program
	counted   []constant

	training bool       // operators need their gradients
	widen    bool       // as Training says
	at       *onnx.Node // the one that is being entered
}

func (g *graph) input(in Input) (Value, error) {
	v := Value{Type: in.Type, Held: holds(in.Type), Shape: in.Shape}
	if err := g.fits(v); err != nil {
		return v, fmt.Errorf("input %s has %w", in.Name, err)
	}
	if g.rows > 1 {
		v.rows = first
	}
	if v.data = in.Numbers; v.data == nil {
		v.of = g.to.External(in.Name, v.stored())
	}
	g.values[in.Name] = v
	return v, nil
}

// fits counts the numbers of v.
func (g *graph) fits(v Value) error {
	n, err := onnx.Elements(v.stored())
	if err != nil || g.size+n > g.most {
		return fmt.Errorf("the shape %v: all results may have %d numbers a row", v.Shape, g.most/max(g.rows, 1))
	}
	g.size += n
	return nil
}

// node enters n into the program. Operators panic where they are asked for what they never have.
func (g *graph) node(n *onnx.Node) (err error) {
	translate, ok := g.operators[n.Op]
	if !ok {
		return fmt.Errorf("the operator %s is not supported", n.Op)
	}
	defer func() {
		if why := recover(); why != nil {
			err = fmt.Errorf("%v", why)
		}
	}()
	g.at = n
	return translate(g, n)
}

// uses counts how often each value is read.
func uses(m *onnx.Model) map[string]int {
	count := make(map[string]int)
	for _, n := range m.Nodes {
		for _, in := range n.In {
			count[in]++
		}
		for _, a := range n.Attributes {
			if inner, ok := a.Value.(*onnx.Model); ok {
				for name, times := range uses(inner) {
					count[name] += times
				}
			}
		}
	}
	for _, o := range m.Outputs {
		count[o.Name]++
	}
	return count
}

// value is what name stands for.
func (g *graph) value(name string) (Value, error) {
	if v, ok := g.values[name]; ok {
		return v, nil
	}
	v, err := g.constants.named(name)
	if err == nil {
		g.values[name] = v
	}
	return v, err
}

// in is operand i of n.
func (g *graph) in(n *onnx.Node, i int) (Value, error) {
	if !has(n, i) {
		return Value{}, fmt.Errorf("input %d is missing", i)
	}
	return g.value(n.In[i])
}

// operands are all of n's, where each has to be there.
func (g *graph) operands(n *onnx.Node, count int) ([]Value, error) {
	if len(n.In) < count {
		return nil, fmt.Errorf("%d inputs, want %d", len(n.In), count)
	}
	in := make([]Value, count)
	for i := range in {
		var err error
		if in[i], err = g.in(n, i); err != nil {
			return nil, err
		}
	}
	return in, nil
}

// has reports whether optional operand i is there.
func has(n *onnx.Node, i int) bool { return i < len(n.In) && n.In[i] != "" }

// name says that v is output i of n.
func (g *graph) name(n *onnx.Node, i int, v Value) error {
	if i < len(n.Out) && n.Out[i] != "" {
		g.values[n.Out[i]] = v
	}
	return nil
}

// wants reports whether anybody reads output i of n.
func (g *graph) wants(n *onnx.Node, i int) bool {
	return i < len(n.Out) && n.Out[i] != "" && g.uses[n.Out[i]] > 0
}

// result names v, or returns err, as n's only output in use.
func (g *graph) result(n *onnx.Node, v Value, err error) error {
	if err != nil {
		return err
	}
	for i := 1; i < len(n.Out); i++ {
		if g.wants(n, i) {
			return fmt.Errorf("its further output %s is used, which is not supported", n.Out[i])
		}
	}
	return g.name(n, 0, v)
}

// reader is the only node that reads a value, if it has the operator.
func (g *graph) reader(value, operator string) *onnx.Node {
	if g.uses[value] != 1 {
		return nil
	}
	if n := g.readers[value]; n != nil && n.Op == operator && !g.done[n] {
		return n
	}
	return nil
}

// follower is the only reader of n's result, if that is a node with the operator and no other operand.
func (g *graph) follower(n *onnx.Node, operator string) *onnx.Node {
	if next := g.reader(n.Out[0], operator); next != nil && len(next.In) == 1 {
		return next
	}
	return nil
}

// absorb names v, which does what next does too, after both.
func (g *graph) absorb(n, next *onnx.Node, v Value, err error) error {
	if err != nil {
		return err
	}
	g.done[next] = true
	return errors.Join(g.name(n, 0, v), g.name(next, 0, v))
}
