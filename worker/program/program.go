// Package program compiles a sequence of tensor operators into a training or inference step with statically planned
// memory.
//
// A [Builder] collects the operators. [Builder.Compile] folds constants, removes dead code and plans the memory:
// all intermediate tensors live in one arena, where tensors with disjoint lifetimes share space. A [Device], such
// as [CPU], runs the resulting [Program].
//
// A program can "announce" a value, typically a gradient, as soon as it is complete. The run then calls a callback,
// so that communication can overlap with the rest of the backward pass. The package does not depend on graphs,
// ranks or losses.
package program

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/worker/op"
)

// A Value identifies a tensor of a program.
type Value int

// none is the invalid Value.
const none Value = -1

// Place is the kind of memory that a tensor is stored in.
type Place uint8

// The possible places of a tensor.
const (
	Unused   Place = iota // pruned; has no memory
	External              // the caller's memory, bound before a run: inputs, parameters, gradients
	Constant              // memory owned by the program
	Arena                 // the planned memory of a step
)

// A Program is a compiled step that a Device can run. It is immutable.
type Program struct {
	Tensors []Tensor // indexed by Value
	Code    []Instruction
	// Arena is the size of the planned memory, in elements.
	Arena int
	// Pauses are the indices in Code that divide the program into phases: sections that can be run separately (see
	// Builder.Pause). It is empty if the program is not divided.
	Pauses []int
	// Kept is the size of the region at the start of the arena whose data must survive from one phase to a later
	// one, in elements.
	Kept int
	// Hooks are the tensors, typically gradients, for which a run calls its ready callback, in order. Each has its
	// own External memory, which the program does not read after the callback. The exception is a hook that was
	// added with Builder.Lend.
	Hooks []Hook
	// Wanted are the outputs, which can be read after a run.
	Wanted []Value
}

// A Tensor describes the shape and location of a value.
type Tensor struct {
	Name   string
	Shape  op.Shape
	Place  Place
	Root   Value     // the value that owns the memory: the tensor itself, unless it is an alias
	Offset int       // offset in the arena
	Data   []float32 // the elements of a constant
}

// An Instruction applies an operator. If Op is nil, it instead calls the run's ready callback for
// Program.Hooks[Hook].
type Instruction struct {
	Op    op.Op
	In    []Value
	Out   Value
	Saved Span // data that the operator saves for its backward pass, or reads from its forward pass
	Hook  int
}

// A Span is a region of a program's planned memory (its arena), measured in float32 elements.
type Span struct{ Offset, Len int }

// A Hook is a tensor, typically a gradient, for which a run calls its ready callback as soon as the tensor is
// complete.
type Hook struct {
	Value Value
	ID    int // the ID that was passed to Announce
}

// An UnsupportedError reports that a device has no implementation of an operator.
type UnsupportedError struct{ Op op.Op }

func (e *UnsupportedError) Error() string {
	return fmt.Sprintf("there is no kernel for %s", op.Name(e.Op))
}

// A Device runs programs.
type Device interface {
	// Load prepares a program to run. It returns an UnsupportedError if the device lacks an operator.
	Load(p *Program) (Step, error)
}

// A Step is a program that is loaded on a device. It is not safe for concurrent use.
type Step interface {
	// Bind sets the memory of an External tensor for later runs. If v is one of Program.Hooks, data may be nil, and
	// the Step then provides the memory itself.
	Bind(v Value, data []float32)
	// Run runs the program. As soon as a tensor in Program.Hooks has been computed, Run calls ready with its index
	// in that list.
	Run(d op.Draw, ready func(hook int)) error
	// Read returns the data of an output (see Builder.Want) or a hook. It is valid until the next run.
	Read(v Value) []float32
	// Close frees the device memory.
	Close() error
}

// A FiniteChecker is a Step that can sometimes prove that a value is finite without reading it.
type FiniteChecker = Sure

// Sure is a Step that can sometimes prove that a value is finite without reading it. [FiniteChecker] is the clearer
// name for it.
type Sure interface {
	Step
	// Finite reports whether v is guaranteed to contain no NaN or infinity. False means unknown. It is for use in
	// the ready callback, on the value that the callback is called for.
	Finite(v Value) bool
}

// Timed is a Step that can measure the time of each instruction.
type Timed interface {
	Step
	// Time makes every Run add the duration of instruction i to spent[i]. Calling it with nil stops the timing.
	Time(spent []time.Duration)
}

// Describe returns a description of instruction i: its operator, the attributes that are not zero, and the shapes
// of its operands.
func (p *Program) Describe(i int) string {
	c := &p.Code[i]
	o := reflect.ValueOf(c.Op)
	s := o.Type().Name()
	if a := attributes(o); len(a) > 0 {
		s += "{" + strings.Join(a, " ") + "}"
	}
	for _, v := range c.In {
		s += " " + p.Tensors[v].Shape.By()
	}
	return s
}

// attributes returns the non-zero fields of an operator, including those of nested structs.
func attributes(o reflect.Value) (set []string) {
	if o.Kind() != reflect.Struct {
		return nil
	}
	for i := range o.NumField() {
		switch f, name := o.Field(i), o.Type().Field(i).Name; {
		case f.IsZero():
		case f.Kind() == reflect.Struct:
			set = append(set, attributes(f)...)
		case f.Kind() == reflect.Bool:
			set = append(set, name)
		default:
			set = append(set, fmt.Sprintf("%s:%v", name, f))
		}
	}
	return set
}

// describe formats an instruction's operator and operand shapes for an error message.
func (p *Program) describe(c *Instruction) string {
	s := fmt.Sprintf("operator %s on", op.Name(c.Op))
	for _, v := range c.In {
		s += fmt.Sprintf(" %v", []int(p.Tensors[v].Shape))
	}
	return s
}

// Bytes returns the size in bytes of the program's planned memory for intermediate tensors (its arena).
func (p *Program) Bytes() int { return 4 * p.Arena }
