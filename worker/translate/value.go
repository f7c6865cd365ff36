package translate

import (
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// Value is a tensor of the graph. Programs know float32 only: numbers of 64 bits take two of them.
type Value struct {
	Type  onnx.Type
	Held  Held
	Shape op.Shape

	of   program.Value
	rows place
	data []float32 // of a constant, nil for what is computed in a run
	kept bool      // a constant of the model, which other programs have too

	parameter bool // it is trained
	learns    bool // it changes with a parameter
}

// Program is where the tensor is in the program that it belongs to.
func (v Value) Program() program.Value { return v.of }

// Held says as what numbers are kept in memory, which may be wider than their type. Each operation
// on a narrow type is followed by one that brings the result back into its range.
type Held uint8

// Numbers are kept as one of these.
const (
	Float   Held = iota // float32: also float16, bfloat16, truth values and whole numbers of 8 bits
	Double              // float64
	Whole               // int64: all other whole numbers but uint64, and the numbers of strings
	Natural             // uint64
)

// holds is how numbers of a type arrive and are constant.
func holds(t onnx.Type) Held {
	switch t {
	case onnx.Float64:
		return Double
	case onnx.Int16, onnx.Int32, onnx.Int64, onnx.Uint16, onnx.Uint32, onnx.String:
		return Whole
	case onnx.Uint64:
		return Natural
	}
	return Float
}

// Width is how many float32 a number of a type takes in the memory of an input.
func Width(t onnx.Type) int {
	if holds(t).Wide() {
		return 2
	}
	return 1
}

// Wide reports whether a number takes two float32.
func (h Held) Wide() bool { return h != Float }

// stored is v's shape in the program.
func (v Value) stored() op.Shape { return stored(v.Shape, v.Held) }

func stored(s op.Shape, h Held) op.Shape {
	if h.Wide() {
		return append(s[:len(s):len(s)], 2)
	}
	return s
}

// isConstant reports whether v is known before any run.
func (v Value) isConstant() bool { return v.data != nil }

func whole(t onnx.Type) bool {
	switch t {
	case onnx.Int8, onnx.Int16, onnx.Int32, onnx.Int64, onnx.Uint8, onnx.Uint16, onnx.Uint32, onnx.Uint64:
		return true
	}
	return false
}

func floating(t onnx.Type) bool {
	switch t {
	case onnx.Float32, onnx.Float64, onnx.Float16, onnx.BFloat16:
		return true
	}
	return false
}

// number is the Go type of what is Held.
type number interface {
	float32 | float64 | int64 | uint64
}

// numbers is the memory of a tensor as what it holds.
func numbers[T number](data []float32) []T {
	if len(data) == 0 {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(data))), len(data)*4/int(unsafe.Sizeof(T(0))))
}

// memory is that of n numbers, aligned for all that is Held. It is never nil.
func memory(n int, h Held) []float32 {
	if !h.Wide() {
		return make([]float32, n)
	}
	if n == 0 {
		return []float32{}
	}
	return unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(make([]uint64, n)))), 2*n)
}

// constantOf is a constant that the translation makes.
func constantOf[T number](t onnx.Type, s op.Shape, x ...T) Value {
	var h Held
	switch any(x).(type) {
	case []float64:
		h = Double
	case []int64:
		h = Whole
	case []uint64:
		h = Natural
	}
	v := Value{Type: t, Held: h, Shape: s, data: memory(len(x), h)}
	copy(numbers[T](v.data), x)
	return v
}

// UnknownError is where a node has to know numbers before a run that only a request brings.
type UnknownError struct {
	input int
	name  string
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("input %d (%s) hangs from the numbers of a request, which is not supported: it has to follow from shapes and constants", e.input, e.name)
}

// known is operand i of n, whose numbers are needed now.
func (g *graph) known(n *onnx.Node, i int) (Value, error) {
	v, err := g.in(n, i)
	switch {
	case err == nil && v.learns:
		err = fmt.Errorf("input %d (%s) has to be known in advance, and hangs from a weight that is trained: keep that as it is", i, n.In[i])
	case err == nil && !v.isConstant():
		err = &UnknownError{i, n.In[i]}
	}
	return v, err
}

// list is operand i of n, whole numbers that have to be known before a run: axes, sizes or a shape.
func (g *graph) list(n *onnx.Node, i int) ([]int, error) {
	v, err := g.known(n, i)
	if err != nil {
		return nil, err
	}
	if !whole(v.Type) {
		return nil, fmt.Errorf("input %d (%s) is %v, want whole numbers", i, n.In[i], v.Type)
	}
	if v, err = g.as(v, Whole); err != nil {
		return nil, err
	}
	list := make([]int, v.Shape.Size())
	for k, x := range numbers[int64](v.data) {
		list[k] = int(x)
	}
	return list, nil
}

// scalar is operand i of n, one number that has to be known before a run.
func (g *graph) scalar(n *onnx.Node, i int) (float64, error) {
	list, err := g.reals(n, i)
	if err != nil {
		return 0, err
	}
	if len(list) != 1 {
		return 0, fmt.Errorf("input %d (%s) has %d numbers, want one", i, n.In[i], len(list))
	}
	return list[0], nil
}

// Numbers64 is the memory of a tensor that is held as Whole.
func Numbers64(data []float32) []int64 { return numbers[int64](data) }
