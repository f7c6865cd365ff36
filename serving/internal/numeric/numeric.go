// Package numeric encodes, decodes and compares the elements of tensors. A type parameter T stands for serving.Type, which
// cannot be named here because package serving imports this package.
package numeric

import (
	"encoding/binary"
	"math"

	"github.com/gorun-ml/gorun/kernels"
)

// IsFloat reports whether t is a floating-point type.
func IsFloat[T ~string](t T) bool { return t == "FP32" || t == "FP64" || t == "FP16" || t == "BF16" }

// At returns element i of data, whose element type t must have a fixed size.
func At[T ~string](t T, data []byte, i int) float64 {
	order := binary.LittleEndian
	switch t {
	case "FP32":
		return float64(math.Float32frombits(order.Uint32(data[4*i:])))
	case "FP64":
		return math.Float64frombits(order.Uint64(data[8*i:]))
	case "FP16":
		return float64(kernels.F16(order.Uint16(data[2*i:])).Float32())
	case "BF16":
		return float64(kernels.BF16(order.Uint16(data[2*i:])).Float32())
	case "UINT64":
		return float64(order.Uint64(data[8*i:]))
	}
	return float64(Int(t, data, i))
}

// Int returns element i of data, whose element type t must be an integer type or BOOL. A UINT64 keeps its bits.
func Int[T ~string](t T, data []byte, i int) int64 {
	order := binary.LittleEndian
	switch t {
	case "INT64", "UINT64":
		return int64(order.Uint64(data[8*i:]))
	case "INT32":
		return int64(int32(order.Uint32(data[4*i:])))
	case "INT16":
		return int64(int16(order.Uint16(data[2*i:])))
	case "INT8":
		return int64(int8(data[i]))
	case "UINT32":
		return int64(order.Uint32(data[4*i:]))
	case "UINT16":
		return int64(order.Uint16(data[2*i:]))
	}
	return int64(data[i])
}

// All returns all elements of data, whose element type t must have a fixed size.
func All[T interface {
	~string
	Bytes() int
}](t T, data []byte) []float64 {
	all := make([]float64, len(data)/t.Bytes())
	for i := range all {
		all[i] = At(t, data, i)
	}
	return all
}

// ArgMax returns the index of the first largest value, or -1 if there are no values or one of them is NaN.
func ArgMax(values []float64) int {
	best := -1
	for i, x := range values {
		if math.IsNaN(x) {
			return -1
		}
		if best < 0 || x > values[best] {
			best = i
		}
	}
	return best
}
