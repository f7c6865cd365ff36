package graph

import (
	"fmt"
	"reflect"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
	G "gorgonia.org/gorgonia"
)

// lowering translates a schedule of gorgonia nodes into a program of package op's operators. gorun's operators are
// used unchanged. gorgonia's operators are recognized by their Go type and their String output as of v0.9.18. The
// conformance test detects differences in other versions.
type lowering struct {
	builder program.Builder
	values  map[*G.Node]program.Value
	memory  map[program.Value][]float32 // memory of the bound leaves
	recipes map[*G.Node]*recipe
}

// lower translates the gorgonia nodes of the schedule l into a program of package op's operators. memory maps the
// input, parameter and state nodes to their buffers.
func lower(l *schedule, memory map[*G.Node][]float32) (*lowering, error) {
	low := &lowering{values: make(map[*G.Node]program.Value), memory: make(map[program.Value][]float32)}
	for _, e := range l.Entries {
		if e.Announce {
			low.builder.Announce(low.values[e.Node], e.Param)
			continue
		}
		v, err := low.node(e.Node, memory)
		if err != nil {
			return nil, err
		}
		low.values[e.Node] = v
	}
	for _, n := range l.Wanted {
		low.builder.Want(low.values[n])
	}
	return low, nil
}

// node returns the program value for n, in the shape that gorgonia inferred.
func (l *lowering) node(n *G.Node, memory map[*G.Node][]float32) (program.Value, error) {
	children := childrenOf(n)
	if len(children) == 0 {
		return l.leaf(n, memory)
	}
	if kind := n.Dtype().Kind(); kind > reflect.Float32 { // Booleans and integers are held as float32
		return 0, fmt.Errorf("%s produces %v: use float32, %s", place(n), n.Dtype(), orOwnLoop)
	}
	in := make([]program.Value, len(children))
	for i, c := range children {
		in[i] = l.values[c]
	}
	var v program.Value
	var err error
	a, ok := n.Op().(*opAdapter)
	if !ok {
		return l.stock(n, in)
	}
	if a.saver != none {
		v, err = l.builder.ApplyTo(a.Op, in[a.saver], in...)
	} else {
		v, err = l.builder.Apply(a.Op, in...)
	}
	if err == nil {
		v, err = l.shaped(v, n.Shape()...)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", place(n), err)
	}
	return v, nil
}

// leaf returns the program value for an input, a parameter, or another node that has a value before the pass
// starts.
func (l *lowering) leaf(n *G.Node, memory map[*G.Node][]float32) (program.Value, error) {
	shape := op.Shape(n.Shape().Clone())
	if data, ok := memory[n]; ok {
		v := l.builder.External(n.Name(), shape)
		l.memory[v] = data
		return v, nil
	}
	data, err := asFloats(n.Value())
	if err != nil {
		return 0, fmt.Errorf("%s %w", n.Name(), err)
	}
	if n.Op() != nil { // a constant
		return l.builder.Constant(op.View{Shape: shape, Data: data}), nil
	}
	v := l.builder.External(n.Name(), shape)
	l.memory[v] = data
	return v, nil
}

// shaped returns v reshaped to shape.
func (l *lowering) shaped(v program.Value, shape ...int) (program.Value, error) {
	if l.builder.Shape(v).Equal(shape) {
		return v, nil
	}
	if len(shape) > 0 {
		return l.builder.Apply(op.Reshape{To: op.DimsOf(shape...)}, v)
	}
	if l.builder.Shape(v).Size() != 1 {
		return 0, fmt.Errorf("%v is not a scalar", l.builder.Shape(v))
	}
	return l.builder.Apply(op.Reshape{}, v)
}
