package serving

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// Classes returns the highest-scoring classes of each row of t. The argument most limits their number per row. They
// are formatted as in Triton's classification extension: value:index:label, or value:index if the index has no
// label.
func Classes(t Tensor, most int, labels []string) (Tensor, error) {
	return ClassesBy(t, t, most, labels)
}

// ClassesBy is like [Classes] for a tensor t that is a rounded copy of the tensor exact. It sorts by the unrounded
// scores, so the first class is the model's prediction even if rounding produced a tie.
func ClassesBy(t, exact Tensor, most int, labels []string) (Tensor, error) {
	out := Tensor{Name: t.Name, Type: BYTES}
	if t.Rows() == 0 || t.Type == BYTES || t.Type == BOOL {
		return out, fmt.Errorf("output %s is %s %v and has no classes", t.Name, t.Type, t.Shape)
	}
	size := t.Type.Bytes()
	row := len(t.Data) / size / t.Rows()
	most = min(most, row)
	out.Shape = []int{t.Rows(), most}
	values, order := make([]float64, row), make([]int, row)
	for at := 0; at < len(t.Data); at += row * size {
		for i := range values {
			v, ok := number(t.Type, exact.Data[at+i*size:])
			if !ok {
				return out, fmt.Errorf("output %s has type %s, which does not support classification", t.Name, t.Type)
			}
			values[i], order[i] = v, i
		}
		slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(values[b], values[a]) })
		for _, i := range order[:most] {
			value, _ := number(t.Type, t.Data[at+i*size:])
			text := strconv.FormatFloat(value, 'f', 6, 64)
			if t.Type != FP32 && t.Type != FP64 {
				text = strconv.FormatFloat(value, 'f', 0, 64)
			}
			text += ":" + strconv.Itoa(i)
			if i < len(labels) {
				text += ":" + labels[i]
			}
			out.Data = AppendString(out.Data, text)
		}
	}
	return out, nil
}

// number decodes the first element of data. It reports false unless t is an integer type, FP32 or FP64.
func number(t Type, data []byte) (v float64, ok bool) {
	order := binary.LittleEndian
	switch t {
	case FP32:
		return float64(math.Float32frombits(order.Uint32(data))), true
	case FP64:
		return math.Float64frombits(order.Uint64(data)), true
	case INT8:
		return float64(int8(data[0])), true
	case UINT8:
		return float64(data[0]), true
	case INT16:
		return float64(int16(order.Uint16(data))), true
	case UINT16:
		return float64(order.Uint16(data)), true
	case INT32:
		return float64(int32(order.Uint32(data))), true
	case UINT32:
		return float64(order.Uint32(data)), true
	case INT64:
		return float64(int64(order.Uint64(data))), true
	case UINT64:
		return float64(order.Uint64(data)), true
	}
	return 0, false
}
