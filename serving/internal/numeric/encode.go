package numeric

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/gorun-ml/gorun/kernels"
)

// An Element is a Go type that has the same size and encoding as a tensor's element type.
type Element interface {
	float32 | float64 | int32 | int64 | uint32 | uint64 | bool
}

// Encode returns values as the data of a tensor, which is never nil.
func Encode[E Element](values ...E) []byte {
	data, _ := binary.Append([]byte{}, binary.LittleEndian, values) // elements have a fixed size
	return data
}

// Decode returns a copy of the elements in the data of a tensor.
func Decode[E Element](data []byte) []E {
	values := make([]E, len(data)/binary.Size(*new(E)))
	_, _ = binary.Decode(data, binary.LittleEndian, values) // data is long enough
	return values
}

// AppendFloat appends v to data as an element of the floating-point type t.
func AppendFloat[T ~string](t T, data []byte, v float64) []byte {
	order := binary.LittleEndian
	switch t {
	case "FP32":
		return order.AppendUint32(data, math.Float32bits(float32(v)))
	case "FP16":
		return order.AppendUint16(data, uint16(kernels.ToF16(float32(v))))
	case "BF16":
		return order.AppendUint16(data, uint16(kernels.ToBF16(float32(v))))
	}
	return order.AppendUint64(data, math.Float64bits(v))
}

// AppendText appends element i of data, whose element type t must have a fixed size, to out as JSON. The exceptions
// are NaN, +Inf and -Inf, for which finite is false.
func AppendText[T ~string](out []byte, t T, data []byte, i int) (_ []byte, finite bool) {
	switch t {
	case "FP32", "FP16", "BF16":
		v := At(t, data, i)
		return strconv.AppendFloat(out, v, 'g', -1, 32), v-v == 0
	case "FP64":
		v := At(t, data, i)
		return strconv.AppendFloat(out, v, 'g', -1, 64), v-v == 0
	case "BOOL":
		return strconv.AppendBool(out, data[i] != 0), true
	case "UINT64":
		return strconv.AppendUint(out, uint64(Int(t, data, i)), 10), true
	}
	return strconv.AppendInt(out, Int(t, data, i), 10), true
}
