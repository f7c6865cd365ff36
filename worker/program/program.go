// Package program holds a training step as data: tensors, the operators that compute one
// from others, and where in memory each lies.
//
// A Builder collects operators, Compile drops those that nobody wants, computes what depends
// on constants only, and plans the memory: one arena, in which tensors that are not needed
// at the same time share their place. A Device runs the result. It knows nothing of graphs,
// ranks or losses.
package program

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/worker/op"
)

// Value names a tensor of a program.
type Value int

// none is no value.
const none Value = -1

// Place says whose memory a tensor is in.
type Place uint8

// Tensors lie in one of these.
const (
	Unused   Place = iota // pruned: nowhere
	External              // memory of the caller, bound before a run: inputs, parameters, gradients
	Constant              // memory of the program
	Arena                 // the planned memory of a step
)

// Program is a step that a device can run. It is not changed any more.
type Program struct {
	Tensors []Tensor // by Value
	Code    []Instruction
	// Arena is how many numbers the planned memory has.
	Arena int
	// Pauses are the places in Code at which phases end, if there are any.
	Pauses []int
	// Kept is how many numbers at the arena's start hold what one phase leaves to a later one.
	Kept int
	// Hooks are the tensors that a run announces, in this order. Unless it is lent, each has memory
	// of its own, which is External, and which nobody reads after the announcement.
	Hooks []Hook
	// Wanted are the values that are read after a run.
	Wanted []Value
}

// Tensor is where a value lies.
type Tensor struct {
	Name   string
	Shape  op.Shape
	Place  Place
	Root   Value     // whose memory it shares: its own, unless it is another's numbers in another shape
	Offset int       // in the arena
	Data   []float32 // of a constant
}

// Instruction applies an operator, or, where that is nil, announces hook Hook.
type Instruction struct {
	Op    op.Op
	In    []Value
	Out   Value
	Saved Span // what the operator leaves for its gradient, or what it reads of it
	Hook  int
}

// Span is a part of the arena.
type Span struct{ Offset, Len int }

// Hook is a tensor that is final at some point of the code.
type Hook struct {
	Value Value
	ID    int // as it was given to Announce
}

// UnsupportedError is where a device lacks an operator.
type UnsupportedError struct{ Op op.Op }

func (e *UnsupportedError) Error() string {
	return fmt.Sprintf("there is no kernel for %s", op.Name(e.Op))
}

// Device runs programs.
type Device interface {
	// Load prepares a program. An operator that the device lacks is an UnsupportedError.
	Load(p *Program) (Step, error)
}

// Step is a program on a device. One goroutine uses it.
type Step interface {
	// Bind says where an External tensor lies from now on. The memory of a hook may be nil:
	// then the step uses its own.
	Bind(v Value, data []float32)
	// Run runs the program. It calls ready with the hooks' positions in Program.Hooks as soon
	// as their numbers are final.
	Run(d op.Draw, ready func(hook int)) error
	// Read is what a wanted or an announced value holds, until the next run.
	Read(v Value) []float32
	// Close gives the device's memory back.
	Close() error
}

// Sure is a Step that may know that a value is finite without reading it.
type Sure interface {
	Step
	// Finite reports, while v is announced, whether it is sure to hold neither a NaN nor an
	// infinity. False says nothing.
	Finite(v Value) bool
}

// Timed is a Step that can take the time.
type Timed interface {
	Step
	// Time has every Run add to spent[i] how long instruction i took, until it is called
	// with nil.
	Time(spent []time.Duration)
}

// Describe is an instruction's operator, with those of its attributes that say something, and
// the shapes that it works on.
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

// attributes are the fields of an operator, and of those within, that are not zero.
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

// describe names an instruction for an error: the operator, and the shapes it works on.
func (p *Program) describe(c *Instruction) string {
	s := fmt.Sprintf("operator %s on", op.Name(c.Op))
	for _, v := range c.In {
		s += fmt.Sprintf(" %v", []int(p.Tensors[v].Shape))
	}
	return s
}

// Bytes is the planned memory.
func (p *Program) Bytes() int { return 4 * p.Arena }
