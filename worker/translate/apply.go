package translate

import (
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// enter adds v to the program being built, if v is a constant that has not been added yet. It returns v with its
// program value set.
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

// apply applies an operator of package op, after converting the operands to float32. The result has the ONNX type
// of the first operand.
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

// move applies an operator that only moves data, without converting the operands. The operator's axes refer to the
// stored shape, in which a 64-bit type has an extra last axis of size 2.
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

// run applies the operator o and returns its result, whose shape and type the caller passes in out. If all operands
// are constant, run evaluates o immediately. Otherwise it adds o to the program. The argument ties maps each
// operand's axes to the result's axes (see tiesOf).
func (g *graph) run(o op.Op, out Value, ties [][]int, in ...Value) (Value, error) {
	if err := g.fits(out); err != nil {
		return out, fmt.Errorf("the result: %w", err)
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
		out.learns = out.learns || v.learns && out.isFloat()
	}
	if g.rows > 1 {
		out.rows = g.resultRows(o, out.Shape, ties, in)
	}
	var err error
	out.of, err = g.to.Apply(o, operands...)
	return out, err
}

// fold performs constant folding: it evaluates o on the constant operands in. If o is an operator of package op and
// the operands come from the model's own constants, the result is cached for all translations of the model, so that
// a weight is transposed only once, for example. A result that the first translation didn't need depends on the input
// shapes, as a slice of position embeddings does. It is not cached, because every new shape would add one.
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
	var key folded
	if out.kept {
		key = folded{op: o, a: unsafe.SliceData(in[0].data), shape: fmt.Sprint(in[0].Shape, out.Shape)}
		if len(in) == 2 {
			key.b = unsafe.SliceData(in[1].data)
		}
		g.constants.mu.Lock()
		out.data = g.constants.results[key]
		g.constants.mu.Unlock()
		if out.data != nil {
			return out, nil
		}
	}
	if err := ram.Check(4 * int64(out.stored().Size())); err != nil {
		return out, fmt.Errorf("the result: shape %v %w", out.Shape, err)
	}
	out.data = compute(o, out, in)
	if out.kept = out.kept && !g.constants.complete.Load(); out.kept {
		g.constants.mu.Lock()
		g.constants.results[key] = out.data
		g.constants.mu.Unlock()
	}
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
