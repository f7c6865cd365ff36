// Package translate (implementation detail) compiles ONNX graphs to gorun's operators. Use [Translate] for inference
// and [Training] for training. Each family of ONNX operators has its own file, and one table lists them all.
//
// Translation is specialized to fixed input shapes, so everything that depends only on shapes and constants is
// evaluated at translation time. The rest becomes a program (see package program). Each value is computed in the
// type that the graph declares. The translation also determines whether the rows (samples) of a batch are computed
// independently of each other.
//
// Serving and training share the operator table. For training, some tensors are parameters instead of constants,
// and the operators have gradients.
package translate

import (
	"errors"
	"fmt"
	"maps"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// An Input describes a graph input with a fully known shape. Numbers optionally holds the input's elements, in the
// format that [Read] produces. If it is set, the input is treated as a constant, and the program is valid only for
// these values.
type Input struct {
	Name    string
	Type    onnx.Type
	Shape   op.Shape
	Numbers []float32
}

// Memory returns a zeroed buffer for the input's elements.
func (in Input) Memory() []float32 { return memory(in.Shape.Size(), holds(in.Type)) }

// A Program is a graph that was translated for specific input shapes.
type Program struct {
	*program.Program
	In, Out []Value
	// Apart reports whether each row (index of the first dimension) of the outputs depends only on the same row of
	// the inputs. It can be true only if the graph was translated for more than one row.
	Apart bool
	// counted holds the constants that are operands together with batched tensors. SameRows compares them between
	// batch sizes.
	counted []constant
}

// Numbers is the maximum length of a resized axis, and the maximum number of elements in one sample of a model that is
// trained. Other sizes are limited only by the memory that the process may use.
const Numbers = 1 << 27

// maxIndexList is the maximum length of a precomputed list of indices.
const maxIndexList = 1 << 24

// Translate compiles a model for the given inputs. The constants must belong to m, and may be shared by several
// programs. If rows is greater than 1, the first dimension of every input is a batch dimension of that size.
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
	constants.complete.Store(true)
	var err error
	p.Program, err = g.to.Compile()
	return p, err
}

func newGraph(m *onnx.Model, constants *Constants, rows int) *graph {
	return &graph{
		operators: operators, model: m, to: &program.Builder{}, constants: constants, values: make(map[string]Value), uses: uses(m), done: make(map[*onnx.Node]bool),
		readers: make(map[string]*onnx.Node),
		rows:    rows, entered: make(map[*float32]program.Value),
	}
}

// nodes translates all nodes of the model. It forgets each value after its last use, so that constant folding keeps
// only the results that are still needed.
func (g *graph) nodes() error {
	for i := range g.model.Nodes {
		n := &g.model.Nodes[i]
		for _, in := range n.In {
			g.readers[in] = n
		}
	}
	unread, patterns := maps.Clone(g.uses), g.attentionPatterns()
	for i := range g.model.Nodes {
		group := []*onnx.Node{&g.model.Nodes[i]}
		if p := patterns[group[0]]; p != nil {
			if group[0] != p.nodes[len(p.nodes)-1] {
				continue // the mask and the values may not be translated yet
			}
			if err := g.fuseAttention(p); err != nil {
				return fmt.Errorf("node %s (attention): %w", group[0].Name, err)
			}
			group = p.nodes
		}
		for _, n := range group {
			if !g.done[n] {
				if err := g.node(n); err != nil {
					return fmt.Errorf("node %s (%s): %w", n.Name, n.Op, err)
				}
			}
			for _, in := range n.In {
				if unread[in]--; unread[in] == 0 {
					delete(g.values, in)
				}
			}
		}
	}
	return nil
}

// graph holds the state of translating one ONNX graph into a program.
type graph struct {
	operators family // the full operator table, for translating subgraphs
	model     *onnx.Model
	constants *Constants
	to        *program.Builder
	values    map[string]Value
	uses      map[string]int
	readers   map[string]*onnx.Node // the last reader of each value
	done      map[*onnx.Node]bool   // nodes that were fused into an earlier node
	rows      int
	largest   int                        // elements of the largest tensor that is known to fit into memory
	entered   map[*float32]program.Value // constants that were added to the program
	counted   []constant

	training bool       // operators must be differentiable
	widen    bool       // see Training.Widen
	at       *onnx.Node // the node that is being translated
}

func (g *graph) input(in Input) (Value, error) {
	v := Value{Type: in.Type, Held: holds(in.Type), Shape: in.Shape}
	if err := g.fits(v); err != nil {
		return v, fmt.Errorf("input %s: %w", in.Name, err)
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

// node translates n. It converts panics to errors, because translators panic on malformed nodes.
func (g *graph) node(n *onnx.Node) (err error) {
	translate, ok := g.operators[n.Op]
	if !ok {
		return fmt.Errorf("the operator %s is not supported", n.Op)
	}
	defer func() {
		switch why := recover().(type) {
		case nil:
		case error:
			err = why
		default:
			err = fmt.Errorf("%v", why)
		}
	}()
	g.at = n
	return translate(g, n)
}

// uses returns, for each value name in m, how many node inputs and graph outputs refer to it, including those of
// subgraphs.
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

// value returns the value with the given name.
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

// in returns operand i of n.
func (g *graph) in(n *onnx.Node, i int) (Value, error) {
	if !has(n, i) {
		return Value{}, fmt.Errorf("input %d is missing", i)
	}
	return g.value(n.In[i])
}

// operands returns the first count operands of n, all of which are required.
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

// has reports whether n has the optional operand i.
func has(n *onnx.Node, i int) bool { return i < len(n.In) && n.In[i] != "" }

// name records v as output i of n.
func (g *graph) name(n *onnx.Node, i int, v Value) error {
	if i < len(n.Out) && n.Out[i] != "" {
		g.values[n.Out[i]] = v
	}
	return nil
}

// wants reports whether output i of n is used.
func (g *graph) wants(n *onnx.Node, i int) bool {
	return i < len(n.Out) && n.Out[i] != "" && g.uses[n.Out[i]] > 0
}

// result returns err if it is not nil, and otherwise records v as the first output of n. It is an error if another
// output of n is used.
func (g *graph) result(n *onnx.Node, v Value, err error) error {
	if err != nil {
		return err
	}
	for i := 1; i < len(n.Out); i++ {
		if g.wants(n, i) {
			return fmt.Errorf("the optional output %s is used, which is not supported", n.Out[i])
		}
	}
	return g.name(n, 0, v)
}

// reader returns the node that reads a value, if it is the only reader and has the given operator. Otherwise it
// returns nil.
func (g *graph) reader(value, operator string) *onnx.Node {
	if g.uses[value] != 1 {
		return nil
	}
	if n := g.readers[value]; n != nil && n.Op == operator && !g.done[n] {
		return n
	}
	return nil
}

// follower returns the only reader of n's result, if it has the given operator and no other operand. Otherwise it
// returns nil.
func (g *graph) follower(n *onnx.Node, operator string) *onnx.Node {
	if next := g.reader(n.Out[0], operator); next != nil && len(next.In) == 1 {
		return next
	}
	return nil
}

// absorb finishes fusing node n with the following node next. Unless err is set, it records v as the output of both
// nodes and marks next as translated.
func (g *graph) absorb(n, next *onnx.Node, v Value, err error) error {
	if err != nil {
		return err
	}
	g.done[next] = true
	return errors.Join(g.name(n, 0, v), g.name(next, 0, v))
}
