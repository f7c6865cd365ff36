package translate

import (
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// enter puts v into the program if it is a constant that isn't there yet.
func (g *graph) enter(v Value) Value {
	if !v.isConstant() {
		return v
	}
	key := unsafe.SliceData(v.data)
	of, ok := g.entered[key]
	if !ok || !g.to.Shape(of).Equal(v.stored()) {
		of = g.to.Constant(op.View{Shape: v.stored(), Data: v.data})
		g.entered[key] = of
	}
	v.of = of
	return v
}

// apply applies one of gorun's operators to float32. The result has the type of the first operand.
func (g *graph) apply(o op.Op, in ...Value) (Value, error) {
	for i, v := range in {
		if v.Held != Float {
			var err error
			if in[i], err = g.as(v, Float); err != nil {
				return Value{}, err
			}
		}
	}
	return g.move(o, in...)
}

// move applies an operator that takes numbers as they are: what it is told of axes fits the shape
// in memory, where the halves of wide numbers are a last axis.
func (g *graph) move(o op.Op, in ...Value) (Value, error) {
	shapes := make([]op.Shape, len(in))
	for i, v := range in {
		shapes[i] = v.stored()
	}
	s, err := o.Shape(shapes)
	if err != nil {
		return Value{}, err
	}
	out := Value{Type: in[0].Type, Held: in[0].Held, Shape: s}
	if out.Held.Wide() {
		out.Shape = s[:len(s)-1]
	}
	return g.run(o, out, tiesOf(o, shapes), in...)
}

// run computes out, whose shape and type are set, by o: now where all operands are constant, else
// in the program. Ties are those of the operands' axes.
func (g *graph) run(o op.Op, out Value, ties [][]int, in ...Value) (Value, error) {
	if err := g.fits(out); err != nil {
		return out, fmt.Errorf("the result has %w", err)
	}
	constant := true
	for _, v := range in {
		constant = constant && v.isConstant()
	}
	if constant {
		return g.fold(o, out, in)
	}
	operands := make([]program.Value, len(in))
	for i, v := range in {
		operands[i] = g.enter(v).of
		out.learns = out.learns || v.learns && out.fraction()
	}
	if g.rows > 1 {
		out.rows = g.meet(o, out.Shape, ties, in)
	}
	var err error
	out.of, err = g.to.Apply(o, operands...)
	return out, err
}

// fold computes out now. What gorun's own operators make of a model's constants is kept for its
// other programs: weights are transposed once.
func (g *graph) fold(o op.Op, out Value, in []Value) (Value, error) {
	if _, ok := o.(op.Alias); ok {
		out.data, out.kept = in[0].data, in[0].kept
		return out, nil
	}
	_, own := o.(*kernel)
	out.kept = !own && len(in) <= 2
	for _, v := range in {
		out.kept = out.kept && v.kept
	}
	if !out.kept {
		out.data = compute(o, out, in)
		return out, nil
	}
	key := folded{op: o, a: unsafe.SliceData(in[0].data), shape: fmt.Sprint(in[0].Shape, out.Shape)}
	if len(in) == 2 {
		key.b = unsafe.SliceData(in[1].data)
	}
	g.constants.mu.Lock()
	data, ok := g.constants.results[key]
	g.constants.mu.Unlock()
	if !ok {
		data = compute(o, out, in)
		g.constants.mu.Lock()
		g.constants.results[key] = data
		g.constants.mu.Unlock()
	}
	out.data = data
	return out, nil
}

func compute(o op.Op, out Value, in []Value) []float32 {
	c := op.Call{Out: op.View{Shape: out.stored(), Data: memory(out.Shape.Size(), out.Held)}, Work: new(op.Workspace)}
	shapes := make([]op.Shape, len(in))
	for i, v := range in {
		shapes[i] = v.stored()
		c.In = append(c.In, op.View{Shape: shapes[i], Data: v.data})
	}
	if saver, ok := o.(op.Saver); ok {
		c.Saved = make([]float32, saver.Saved(shapes))
	}
	o.Run(&c)
	return c.Out.Data
}
