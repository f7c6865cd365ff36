package program

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/op"
)

// A Builder collects the operators of a program in execution order.
type Builder struct {
	tensors []Tensor
	code    []instruction
	maker   []int // for each value, the instruction that computes it, or -1
	wanted  []Value
}

// instruction is an Instruction whose memory is not planned yet.
type instruction struct {
	op    op.Op
	in    []Value
	out   Value
	saver Value // the value whose operator saved the data that this instruction reads, or none
	hook  int   // if op is nil: the caller's ID for the hook
	lent  bool  // the hook's value stays in the arena (see Lend)
	pause bool  // if op is nil: this ends a phase (see Pause) and is not a hook
}

// External adds a tensor in the caller's memory. Its contents may change between runs.
func (b *Builder) External(name string, s op.Shape) Value {
	return b.add(Tensor{Name: name, Shape: s, Place: External}, -1)
}

// Constant adds a tensor that never changes. The program retains v's memory.
func (b *Builder) Constant(v op.View) Value {
	return b.add(Tensor{Name: "constant", Shape: v.Shape, Place: Constant, Data: v.Data}, -1)
}

// Apply adds an operator and returns its result.
func (b *Builder) Apply(o op.Op, in ...Value) (Value, error) { return b.ApplyTo(o, none, in...) }

// ApplyTo is like Apply, for a backward operator that reads data saved in the forward pass (see op.Saver). The
// argument saver is the result of the forward operator that saved the data.
func (b *Builder) ApplyTo(o op.Op, saver Value, in ...Value) (Value, error) {
	s, err := o.Shape(b.Shapes(in))
	if err != nil {
		return none, err
	}
	if saver != none {
		if _, ok := b.operator(saver).(op.Saver); !ok {
			return none, fmt.Errorf("%s reads the saved data of value %d, whose operator saves none", op.Name(o), saver)
		}
	}
	v := b.add(Tensor{Name: op.Name(o), Shape: s, Place: Arena}, len(b.code))
	b.code = append(b.code, instruction{op: o, in: in, out: v, saver: saver})
	return v, nil
}

// Gradients adds the operators of o's backward pass to the program, and returns the gradient of each operand. The
// argument result is the forward result of o, the next argument is its gradient, and the rest are the forward
// operands. An operand without a gradient gets the Value -1.
func (b *Builder) Gradients(o op.Op, result, given Value, in ...Value) ([]Value, error) {
	backward := o.Backward(b.Shapes(in))
	steps := make([]Value, len(backward.Steps))
	for i, s := range backward.Steps {
		operands, saver := make([]Value, len(s.To)), none
		for j, r := range s.To {
			earlier, ok := r.Step()
			switch {
			case ok:
				operands[j] = steps[earlier]
			case r == op.Given:
				operands[j] = given
			case r == op.Result:
				operands[j] = result
				if _, ok := o.(op.Saver); ok {
					saver = result
				}
			default:
				operands[j] = in[r]
			}
		}
		var err error
		if steps[i], err = b.ApplyTo(s.Op, saver, operands...); err != nil {
			return nil, err
		}
	}
	grads := make([]Value, len(in))
	for i, s := range backward.Of {
		switch s {
		case op.None:
			grads[i] = none
		case op.Same:
			grads[i] = given
		default:
			grads[i] = steps[s]
		}
	}
	return grads, nil
}

// Announce makes every run of the program call its ready callback at this point, to signal that v, typically a
// gradient, is complete. The caller can then use v while the rest of the program runs. The call is recorded as a
// [Hook] with the given id.
func (b *Builder) Announce(v Value, id int) {
	b.code = append(b.code, instruction{in: []Value{v}, out: none, saver: none, hook: id})
}

// Want marks v as an output. Its value stays readable until the next run.
func (b *Builder) Want(v Value) { b.wanted = append(b.wanted, v) }

// Shape returns the shape of v.
func (b *Builder) Shape(v Value) op.Shape { return b.tensors[v].Shape }

// Shapes returns the shapes of values.
func (b *Builder) Shapes(values []Value) []op.Shape {
	shapes := make([]op.Shape, len(values))
	for i, v := range values {
		shapes[i] = b.tensors[v].Shape
	}
	return shapes
}

// Data returns the elements of a constant, or nil for a computed or external tensor.
func (b *Builder) Data(v Value) []float32 { return b.tensors[v].Data }

// Steps calls visit for each operator added so far, in order. It stops at the first error.
func (b *Builder) Steps(visit func(o op.Op, in []Value, out Value) error) error {
	for _, i := range b.code {
		if i.op == nil {
			continue
		}
		if err := visit(i.op, i.in, i.out); err != nil {
			return err
		}
	}
	return nil
}

func (b *Builder) add(t Tensor, maker int) Value {
	t.Root = Value(len(b.tensors))
	b.tensors = append(b.tensors, t)
	b.maker = append(b.maker, maker)
	return t.Root
}

// operator returns the operator that computes v, or nil if v is a leaf.
func (b *Builder) operator(v Value) op.Op {
	if b.maker[v] < 0 {
		return nil
	}
	return b.code[b.maker[v]].op
}
