package program

import (
	"fmt"

	"github.com/gorun-ml/gorun/worker/op"
)

// Builder collects the operators of a program, in the order in which they will run.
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
	saver Value // the value whose operator has saved what this one reads, or none
	hook  int   // with a nil op: the ID that is announced
	lent  bool  // what is announced stays in the arena
	pause bool  // with a nil op: a phase ends, and nothing is announced
}

// External adds a tensor in the caller's memory, which may hold something else at each run.
func (b *Builder) External(name string, s op.Shape) Value {
	return b.add(Tensor{Name: name, Shape: s, Place: External}, -1)
}

// Constant adds a tensor that never changes. The program keeps v's memory.
func (b *Builder) Constant(v op.View) Value {
	return b.add(Tensor{Name: "constant", Shape: v.Shape, Place: Constant, Data: v.Data}, -1)
}

// Apply adds an operator.
func (b *Builder) Apply(o op.Op, in ...Value) (Value, error) { return b.ApplyTo(o, none, in...) }

// ApplyTo adds an operator that reads what the one that makes saver has saved: a step of its
// Backward.
func (b *Builder) ApplyTo(o op.Op, saver Value, in ...Value) (Value, error) {
	s, err := o.Shape(b.Shapes(in))
	if err != nil {
		return none, err
	}
	if saver != none {
		if _, ok := b.operator(saver).(op.Saver); !ok {
			return none, fmt.Errorf("%s reads what value %d has saved, which saves nothing", op.Name(o), saver)
		}
	}
	v := b.add(Tensor{Name: op.Name(o), Shape: s, Place: Arena}, len(b.code))
	b.code = append(b.code, instruction{op: o, in: in, out: v, saver: saver})
	return v, nil
}

// Gradients adds the steps of o's Backward, where result is o of in and given its gradient.
// An operand without a gradient gets None.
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

// Announce has a run call ready at this point of the code, where v is final.
func (b *Builder) Announce(v Value, id int) {
	b.code = append(b.code, instruction{in: []Value{v}, out: none, saver: none, hook: id})
}

// Want keeps what v holds until the next run.
func (b *Builder) Want(v Value) { b.wanted = append(b.wanted, v) }

// Shape is v's.
func (b *Builder) Shape(v Value) op.Shape { return b.tensors[v].Shape }

// Shapes are those of values.
func (b *Builder) Shapes(values []Value) []op.Shape {
	shapes := make([]op.Shape, len(values))
	for i, v := range values {
		shapes[i] = b.tensors[v].Shape
	}
	return shapes
}

// Data is the numbers of a constant, nil for what is computed or external.
func (b *Builder) Data(v Value) []float32 { return b.tensors[v].Data }

// Steps visits the operators so far, in the order in which they were added.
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

// operator makes v, or is nil where nothing does.
func (b *Builder) operator(v Value) op.Op {
	if b.maker[v] < 0 {
		return nil
	}
	return b.code[b.maker[v]].op
}
