package translate

import (
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/serving/onnx"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/program"
)

// A Value is a tensor of the ONNX graph that is being translated. Programs support only float32 memory, so each
// 64-bit element occupies two float32 slots.
type Value struct {
	Type  onnx.Type
	Held  Held
	Shape op.Shape

	of     program.Value
	rows   rowLayout
	data   []float32 // the elements of a constant; nil for a value that is computed at run time
	kept   bool      // a constant of the model, which its other programs share
	packed bool      // data is in the layout of package packed (see graph.weight)

	parameter bool // the value is a trainable parameter
	learns    bool // the value depends on a parameter
}

// Program returns the tensor's handle in its program.
func (v Value) Program() program.Value { return v.of }

// Held is the storage type of a tensor's elements, which may be wider than their ONNX type. Every operation on a
// narrower type is followed by one that brings the result back into that type's range.
type Held uint8

// The storage types.
const (
	Float   Held = iota // float32; also stores float16, bfloat16, booleans and 8-bit integers
	Double              // float64
	Whole               // int64; also stores the other integer types except uint64, and string IDs
	Natural             // uint64
)

// holds returns the storage type of inputs and constants of type t.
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

// Width returns the number of float32 slots that an element of type t occupies in an input buffer.
func Width(t onnx.Type) int {
	if holds(t).Wide() {
		return 2
	}
	return 1
}

// Wide reports whether an element occupies two float32 slots.
func (h Held) Wide() bool { return h != Float }

// stored returns v's shape in the program, which has an extra last axis of size 2 for 64-bit elements.
func (v Value) stored() op.Shape { return stored(v.Shape, v.Held) }

func stored(s op.Shape, h Held) op.Shape {
	if h.Wide() {
		return append(s[:len(s):len(s)], 2)
	}
	return s
}

// isConstant reports whether v is known at translation time.
func (v Value) isConstant() bool { return v.data != nil }

func isInteger(t onnx.Type) bool {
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

// number is the set of Go types in which a program stores tensor elements, one for each storage type (see Held).
type number interface {
	float32 | float64 | int64 | uint64
}

// numbers reinterprets a tensor's memory as elements of type T.
func numbers[T number](data []float32) []T {
	if len(data) == 0 {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(data))), len(data)*4/int(unsafe.Sizeof(T(0))))
}

// memory allocates n properly aligned elements of storage type h. It never returns nil.
func memory(n int, h Held) []float32 {
	if !h.Wide() {
		return make([]float32, n)
	}
	if n == 0 {
		return []float32{}
	}
	return unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(make([]uint64, n)))), 2*n)
}

// constantOf returns a constant with the elements x.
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

// An UnknownError reports that a node needs an input's values at translation time, but they depend on the data of
// an inference request.
type UnknownError struct {
	input int
	name  string
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("input %d (%s) depends on the values of a request, which is not supported: "+
		"it must be computable from shapes and constants", e.input, e.name)
}

// known returns operand i of n, which must be known at translation time.
func (g *graph) known(n *onnx.Node, i int) (Value, error) {
	v, err := g.in(n, i)
	switch {
	case err == nil && v.learns:
		err = fmt.Errorf("input %d (%s) must be a constant, but depends on a trainable weight: exclude that weight from training", i, n.In[i])
	case err == nil && !v.isConstant():
		err = &UnknownError{i, n.In[i]}
	}
	return v, err
}

// list returns operand i of n as integers, such as axes, sizes or a shape. It must be known at translation time.
func (g *graph) list(n *onnx.Node, i int) ([]int, error) {
	v, err := g.known(n, i)
	if err != nil {
		return nil, err
	}
	if !isInteger(v.Type) {
		return nil, fmt.Errorf("input %d (%s) is %v, want integers", i, n.In[i], v.Type)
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

// scalar returns operand i of n as a single number. It must be known at translation time.
func (g *graph) scalar(n *onnx.Node, i int) (float64, error) {
	list, err := g.reals(n, i)
	if err != nil {
		return 0, err
	}
	if len(list) != 1 {
		return 0, fmt.Errorf("input %d (%s) has %d elements, want one", i, n.In[i], len(list))
	}
	return list[0], nil
}

// Numbers64 reinterprets data as int64 values, without copying. It must be the memory of a tensor that is stored as
// 64-bit integers (see [Whole]).
func Numbers64(data []float32) []int64 { return numbers[int64](data) }
