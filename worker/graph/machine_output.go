package graph

import (
	"fmt"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

var boundOffset = fieldOffset[G.Node, G.Value]("boundTo")

// boundValue returns the field that holds the value of n, or its value and gradient. G.Let refuses computed nodes.
func boundValue(n *G.Node) *G.Value { return (*G.Value)(unsafe.Add(unsafe.Pointer(n), boundOffset)) }

// output binds a result of a Machine's program to a node, in the node's own type.
type output struct {
	node  *G.Node
	dtype tensor.Dtype
	shape tensor.Shape

	value  G.Value // nil unless the node is a float
	narrow []float32
	wide   []float64
	// Programs keep scalars, such as a list of losses, so each run gets new ones. They are allocated in blocks.
	spare32 []G.F32
	spare64 []G.F64
}

const scalarsPerBlock = 256

func newOutput(n *G.Node) output { return output{node: n, dtype: n.Dtype(), shape: n.Shape()} }

// renew provides the value for the next run, and reports whether it has new memory.
func (o *output) renew(recycle bool) bool {
	switch {
	case o.dtype != tensor.Float32 && o.dtype != tensor.Float64:
		return false
	case len(o.shape) == 0 && o.dtype == tensor.Float32:
		o.value = takeScalar(&o.spare32)
	case len(o.shape) == 0:
		o.value = takeScalar(&o.spare64)
	case recycle && o.intact():
		return false
	default:
		o.value = tensor.New(tensor.Of(o.dtype), tensor.WithShape(o.shape...))
	}
	o.narrow, o.wide = inside.Floats(o.value)
	return true
}

func takeScalar[T any](spare *[]T) *T {
	if len(*spare) == 0 {
		*spare = make([]T, scalarsPerBlock)
	}
	x := &(*spare)[0]
	*spare = (*spare)[1:]
	return x
}

// intact reports whether the last tensor can be reused: the program has not reshaped it, transposed it, or given it to
// gorgonia's pool by unbinding the node.
func (o *output) intact() bool {
	if o.value == nil || *boundValue(o.node) == nil {
		return false
	}
	narrow, wide := contiguousFloats(o.value)
	sameMemory := unsafe.SliceData(narrow) == unsafe.SliceData(o.narrow) && unsafe.SliceData(wide) == unsafe.SliceData(o.wide)
	return sameMemory && slices.Equal(o.value.Shape(), o.shape)
}

// write binds a copy of data to the node.
func (o *output) write(data []float32) {
	v := o.value
	switch {
	case v == nil:
		v = valueLike(o.node, data)
	case o.wide != nil:
		inside.Widen(o.wide, data)
	default:
		copy(o.narrow, data)
	}
	*boundValue(o.node) = v
}

// valueOutput is the output of a computed node.
type valueOutput struct {
	output
	wanted int // the index in Program.Wanted
}

// gradientOutput is the output of a node that G.Grad has returned.
type gradientOutput struct {
	output
	learnable   *G.Node
	accumulates bool // the learnable has its own gradient, to which each run adds
}

// deliver stores the gradient of one run.
func (g *gradientOutput) deliver(data []float32) {
	g.write(data)
	if !g.accumulates {
		return
	}
	n := g.learnable
	if *boundValue(n) == n.Value() { // it has no gradient yet
		G.WithGrad(zerosLike(n.Value()))(n)
	}
	sum, _ := n.Grad()
	if narrow, wide := inside.Floats(sum); wide != nil {
		inside.AddWidened(wide, data)
	} else {
		vec.Add(narrow, narrow, data)
	}
}

func zerosLike(v G.Value) G.Value {
	switch v.(type) {
	case *G.F32:
		return G.NewF32(0)
	case *G.F64:
		return G.NewF64(0)
	}
	return tensor.New(tensor.Of(v.Dtype()), tensor.WithShape(v.Shape()...))
}

// copyValue copies the value of the node into the program's variable. Like the tape machine, it reuses the variable's
// memory.
func (r read) copyValue() (err error) {
	v := r.node.Value()
	if v == nil {
		return fmt.Errorf("the node %w", errUnbound)
	}
	narrow, wide := contiguousFloats(v)
	toNarrow, toWide := contiguousFloats(*r.into)
	if len(narrow)+len(wide) == 0 || len(narrow) != len(toNarrow) || len(wide) != len(toWide) {
		*r.into, err = G.CloneValue(v)
		return err
	}
	copy(toNarrow, narrow)
	copy(toWide, wide)
	return nil
}

// valueWithoutRead is bound to a node whose value a Machine does not keep. It tells a program that uses it what to do.
type valueWithoutRead struct{ node *G.Node }

func (v valueWithoutRead) Shape() tensor.Shape        { return v.node.Shape() }
func (v valueWithoutRead) Size() int                  { return v.Shape().TotalSize() }
func (v valueWithoutRead) Dtype() tensor.Dtype        { return v.node.Dtype() }
func (v valueWithoutRead) Data() any                  { panic(v.advice()) }
func (v valueWithoutRead) Uintptr() uintptr           { panic(v.advice()) }
func (v valueWithoutRead) MemSize() uintptr           { return 0 }
func (v valueWithoutRead) Format(f fmt.State, _ rune) { fmt.Fprint(f, v.advice()) }

func (v valueWithoutRead) advice() string {
	return fmt.Sprintf("the compiled machine does not keep the value of %s: pass the node to G.Read before creating the machine", place(v.node))
}
