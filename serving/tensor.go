// Package serving defines the types that all of gorun's inference code shares. A [Tensor] holds the data of a
// request or response, a [Spec] declares a model's input or output, and a [Model] computes predictions.
package serving

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// A Type is a tensor's element type, named as in the Open Inference Protocol.
type Type string

// The element types that models and requests use.
const (
	FP16   Type = "FP16"
	BF16   Type = "BF16"
	FP32   Type = "FP32"
	FP64   Type = "FP64"
	INT8   Type = "INT8"
	INT16  Type = "INT16"
	INT32  Type = "INT32"
	INT64  Type = "INT64"
	UINT8  Type = "UINT8"
	UINT16 Type = "UINT16"
	UINT32 Type = "UINT32"
	UINT64 Type = "UINT64"
	BOOL   Type = "BOOL"
	BYTES  Type = "BYTES" // strings, each prefixed with a 4-byte length
)

// Bytes returns the size of one element. It returns 0 for BYTES, whose elements vary in size, and for unknown
// types.
func (t Type) Bytes() int {
	switch t {
	case FP64, INT64, UINT64:
		return 8
	case FP32, INT32, UINT32:
		return 4
	case FP16, BF16, INT16, UINT16:
		return 2
	case INT8, UINT8, BOOL:
		return 1
	}
	return 0
}

// A Tensor is a named array whose data is little-endian and in row-major order.
type Tensor struct {
	Name  string
	Type  Type
	Shape []int
	Data  []byte
}

// Rows returns the size of the first dimension, or 0 for a scalar.
func (t *Tensor) Rows() int {
	if len(t.Shape) == 0 {
		return 0
	}
	return t.Shape[0]
}

// A Spec declares an input or output of a model. A dimension equal to Open accepts any size. The first dimension is
// Open if it is the batch dimension, but a model may also require a fixed size there.
type Spec struct {
	Name  string
	Type  Type
	Shape []int
	// Columns holds the table column name of each element of a row, or nil if the names are unknown. For an
	// output, they are the classes that the graph gives to its scores, or the role of its only element, such as "label".
	Columns []string
}

// Open marks a dynamic dimension, whose size the caller chooses.
const Open = -1

// Batched reports whether the first dimension is a batch dimension of any size.
func (s Spec) Batched() bool { return len(s.Shape) > 0 && s.Shape[0] == Open }

// Row returns the number of elements per row. All dimensions but the first must be fixed.
func (s Spec) Row() int {
	n := 1
	for _, d := range s.Shape[1:] {
		n *= d
	}
	return n
}

// Check returns an error, worded for the client, if t does not match s.
func (s Spec) Check(t *Tensor) error {
	if t.Type != s.Type {
		return fmt.Errorf("input %s is %s, the model takes %s", s.Name, t.Type, s.Type)
	}
	fits, size := len(t.Shape) == len(s.Shape), 1
	for i := 0; fits && i < len(s.Shape); i++ {
		fits = t.Shape[i] > 0 && t.Shape[i] <= maxElements/size && (s.Shape[i] == Open || s.Shape[i] == t.Shape[i])
		size *= max(t.Shape[i], 1)
	}
	if !fits {
		return fmt.Errorf("input %s has shape %v, the model takes %v", s.Name, t.Shape, s.Shape)
	}
	if n := s.Type.Count(t.Data); n != size {
		return fmt.Errorf("input %s: %d bytes of data for shape %v of %s, want %s", s.Name, len(t.Data), t.Shape, s.Type, s.Type.Want(int64(size)))
	}
	return nil
}

// maxElements limits the number of elements in a shape, to rule out integer overflow.
const maxElements = 1 << 40

// A Model computes predictions. It is safe for concurrent use unless its documentation says otherwise.
type Model interface {
	Inputs() []Spec
	Outputs() []Spec
	// Run computes the outputs, in the order of Outputs. The inputs must be in the order of Inputs, must have
	// passed Check, and must all have the same number of rows.
	Run(in []Tensor) ([]Tensor, error)
}

// An Engine is a loaded model that is ready for inference. It must be used by one goroutine at a time.
type Engine interface {
	Model
	// Clone returns an engine for use by another goroutine. The two engines share the weights.
	Clone() Engine
}

// Arrange puts a request's tensors into the order of the model's inputs and checks them.
// It returns the number of rows.
func Arrange(specs []Spec, given []Tensor) (in []Tensor, rows int, err error) {
	in = make([]Tensor, len(specs))
	for i, s := range specs {
		at := slices.IndexFunc(given, func(t Tensor) bool { return t.Name == s.Name })
		if at < 0 {
			return nil, 0, fmt.Errorf("input %s is missing: the model takes %s", s.Name, names(specs))
		}
		in[i] = given[at]
		if err := s.Check(&in[i]); err != nil {
			return nil, 0, err
		}
		if i > 0 && s.Batched() && specs[0].Batched() && in[i].Rows() != in[0].Rows() {
			return nil, 0, fmt.Errorf("input %s has %d rows and %s has %d", s.Name, in[i].Rows(), specs[0].Name, in[0].Rows())
		}
	}
	if len(given) > len(specs) {
		for _, t := range given {
			if !slices.ContainsFunc(specs, func(s Spec) bool { return s.Name == t.Name }) {
				return nil, 0, fmt.Errorf("the model has no input %s: it takes %s", t.Name, names(specs))
			}
		}
		return nil, 0, fmt.Errorf("%d inputs for a model that takes %d: one is given twice", len(given), len(specs))
	}
	return in, in[0].Rows(), nil
}

func names(specs []Spec) string {
	var list []string
	for _, s := range specs {
		list = append(list, s.Name)
	}
	return strings.Join(list, ", ")
}

// A BadRequest is an error caused by the client's request.
type BadRequest struct{ Err error }

// Error returns the message of the underlying error.
func (e *BadRequest) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *BadRequest) Unwrap() error { return e.Err }

// Part returns rows [from, to) of t. The result shares t's memory.
func (t *Tensor) Part(from, to int) Tensor {
	part := Tensor{Name: t.Name, Type: t.Type, Shape: append([]int{to - from}, t.Shape[1:]...)}
	if t.Type != BYTES {
		row := len(t.Data) / t.Shape[0]
		part.Data = t.Data[from*row : to*row]
		return part
	}
	row := Spec{Shape: t.Shape}.Row()             // strings per row
	skip := func(data []byte, count int) []byte { // Check has verified that no string is truncated
		for ; count > 0; count-- {
			data = data[4+binary.LittleEndian.Uint32(data):]
		}
		return data
	}
	rest := skip(t.Data, from*row)
	part.Data = rest[:len(rest)-len(skip(rest, (to-from)*row))]
	return part
}
