package translate

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/serving/onnx"
)

// control returns the translators of ONNX's If, Loop and Scan operators. Their conditions must be known at
// translation time, because the program contains only the branch that is taken, and loops are unrolled.
func control() family { return family{"If": branch, "Loop": loop, "Scan": scan} }

// inner translates a subgraph and returns its outputs. The subgraph can read the values of the enclosing graph.
func (g *graph) inner(m *onnx.Model, inputs []Value) (out []Value, err error) {
	if len(inputs) != len(m.Inputs) {
		return nil, fmt.Errorf("%d inputs for a graph that takes %d", len(inputs), len(m.Inputs))
	}
	within := *g
	within.model, within.values, within.uses = m, maps.Clone(g.values), uses(m)
	within.readers, within.done = make(map[string]*onnx.Node), make(map[*onnx.Node]bool)
	for _, n := range m.Nodes { // forget the values of the previous iteration
		for _, name := range n.Out {
			delete(within.values, name)
		}
	}
	for i, v := range m.Inputs {
		within.values[v.Name] = inputs[i]
	}
	err = within.nodes()
	for _, o := range m.Outputs {
		if err == nil {
			var v Value
			v, err = within.value(o.Name)
			out = append(out, v)
		}
	}
	g.counted = within.counted
	return out, err
}

func branch(g *graph, n *onnx.Node) error {
	holds, err := g.scalar(n, 0)
	if err != nil {
		return err
	}
	name := "then_branch"
	if holds == 0 {
		name = "else_branch"
	}
	m, ok := n.Attribute(name).(*onnx.Model)
	if !ok {
		return fmt.Errorf("the node has no %s", name)
	}
	out, err := g.inner(m, nil)
	return errors.Join(err, g.nameAll(n, out))
}

func (g *graph) nameAll(n *onnx.Node, out []Value) error {
	if len(out) < len(n.Out) {
		return fmt.Errorf("%d results for %d outputs", len(out), len(n.Out))
	}
	for i := range n.Out {
		if err := g.name(n, i, out[i]); err != nil {
			return err
		}
	}
	return nil
}

// maxIterations limits loop unrolling, and with it the length of a program.
const maxIterations = 1 << 14

func loop(g *graph, n *onnx.Node) error {
	body, ok := n.Attribute("body").(*onnx.Model)
	if !ok || len(body.Inputs) < 2 {
		return errors.New("the node has no body")
	}
	turns, goes := float64(maxIterations+1), 1.
	var err error
	if has(n, 0) {
		if turns, err = g.scalar(n, 0); err != nil {
			return err
		}
	}
	if has(n, 1) {
		if goes, err = g.scalar(n, 1); err != nil {
			return err
		}
	}
	var carried []Value
	for i := 2; i < len(n.In); i++ {
		v, err := g.in(n, i)
		if err != nil {
			return err
		}
		carried = append(carried, v)
	}
	seen := make([][]Value, max(len(body.Outputs)-1-len(carried), 0))
	for turn := 0; float64(turn) < turns && goes != 0; turn++ {
		if turn >= maxIterations {
			return fmt.Errorf("the loop has more than %d iterations", maxIterations)
		}
		in := append([]Value{constantOf(onnx.Int64, nil, int64(turn)), constantOf(onnx.Bool, nil, float32(goes))}, carried...)
		out, err := g.inner(body, in)
		if err != nil {
			return err
		}
		if !out[0].isConstant() {
			return &UnknownError{1, body.Outputs[0].Name}
		}
		goes = float64(out[0].data[0])
		carried = out[1 : 1+len(carried)]
		for i := range seen {
			seen[i] = append(seen[i], out[1+len(carried)+i])
		}
	}
	for _, list := range seen {
		v, err := g.stack(list, 0)
		if err != nil {
			return err
		}
		carried = append(carried[:len(carried):len(carried)], v)
	}
	return g.nameAll(n, carried)
}

// stack joins tensors of the same shape along a new axis.
func (g *graph) stack(list []Value, a int) (Value, error) {
	if len(list) == 0 {
		return Value{}, errors.New("reading the scan outputs of a loop with no iterations is not supported")
	}
	list = slices.Clone(list)
	for i, v := range list {
		if a > len(v.Shape) {
			return v, fmt.Errorf("axis %d is out of range for results of shape %v", a, v.Shape)
		}
		var err error
		if list[i], err = g.reshape(v, slices.Insert(slices.Clone(v.Shape), a, 1)); err != nil {
			return v, err
		}
	}
	return g.concat(a, list...)
}

// scan translates Scan, which iterates over slices of some of its operands.
func scan(g *graph, n *onnx.Node) error {
	body, ok := n.Attribute("body").(*onnx.Model)
	count := integer(n, "num_scan_inputs", 0)
	if !ok || count < 1 || count > len(n.In) || g.model.Set("") < 9 {
		return errors.New("the node has no body or no scan inputs, or uses opset 8, which is not supported")
	}
	in, err := g.operands(n, len(n.In))
	if err != nil {
		return err
	}
	if v, ok, err := g.distances(n, body, in); ok {
		return errors.Join(err, g.name(n, 1, v))
	}
	states, scanned := in[:len(in)-count], in[len(in)-count:]
	at := func(name string, i int) int {
		if list := integers(n, name); i < len(list) {
			return list[i]
		}
		return 0
	}
	axes, turns := make([]int, count), 0
	for i, v := range scanned {
		if axes[i], err = axis(at("scan_input_axes", i), len(v.Shape)); err != nil {
			return err
		}
		if turns = v.Shape[axes[i]]; turns != scanned[0].Shape[axes[0]] || turns > maxIterations {
			return fmt.Errorf("scan inputs have lengths %d and %d: want equal lengths of at most %d", scanned[0].Shape[axes[0]], turns, maxIterations)
		}
	}
	seen := make([][]Value, max(len(body.Outputs)-len(states), 0))
	for turn := range turns {
		parts := slices.Clone(states)
		for i, v := range scanned {
			from := turn
			if at("scan_input_directions", i) != 0 {
				from = turns - 1 - turn
			}
			part, err := g.slice(v, span{axis: axes[i], start: from, step: 1, count: 1})
			if err == nil {
				part, err = g.reshape(part, slices.Delete(slices.Clone(part.Shape), axes[i], axes[i]+1))
			}
			if err != nil {
				return err
			}
			parts = append(parts, part)
		}
		out, err := g.inner(body, parts)
		if err != nil {
			return err
		}
		states = out[:len(states)]
		for i := range seen {
			seen[i] = append(seen[i], out[len(states)+i])
		}
	}
	for i, list := range seen {
		if at("scan_output_directions", i) != 0 {
			slices.Reverse(list)
		}
		a := 0
		if len(list) > 0 {
			if a, err = axis(at("scan_output_axes", i), len(list[0].Shape)+1); err != nil {
				return err
			}
		}
		v, err := g.stack(list, a)
		if err != nil {
			return err
		}
		states = append(states[:len(states):len(states)], v)
	}
	return g.nameAll(n, states)
}
