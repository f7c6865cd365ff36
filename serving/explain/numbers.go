package explain

import (
	"math"
	"slices"
	"strconv"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
	"github.com/gorun-ml/gorun/serving/v2"
)

// isDynamic reports whether the shape can vary from row to row.
func isDynamic(s serving.Spec) bool {
	return len(s.Shape) == 0 || slices.Contains(s.Shape[1:], serving.Open)
}

// rowOf returns a tensor with the shape of one row of an input, and no data.
func rowOf(s serving.Spec) serving.Tensor {
	return serving.Tensor{Name: s.Name, Type: s.Type, Shape: append([]int{1}, s.Shape[1:]...)}
}

// elements returns the total number of elements in the tensors, according to their shapes.
func elements(tensors []serving.Tensor) (all int) {
	for _, t := range tensors {
		n := 1
		for _, d := range t.Shape {
			n *= d
		}
		all += n
	}
	return all
}

func isText(row []serving.Tensor) bool {
	return len(row) == 1 && row[0].Type == serving.BYTES && elements(row) == 1
}

// numbers decodes a tensor's elements.
func numbers(t serving.Tensor) []float64 { return numeric.All(t.Type, t.Data) }

// appendNumber appends v as an element of type t. It rounds for integer types and appends an empty string for
// BYTES.
func appendNumber(data []byte, v float64, t serving.Type) ([]byte, error) {
	switch {
	case t == serving.FP32 || t == serving.FP64:
		return numeric.AppendFloat(t, data, v), nil
	case t == serving.BYTES:
		return serving.AppendString(data, ""), nil
	case t == serving.BOOL:
		return v2.AppendNumber(data, strconv.FormatBool(v >= 0.5), t)
	case numeric.IsFloat(t):
		return v2.AppendNumber(data, strconv.FormatFloat(v, 'f', -1, 64), t)
	}
	return v2.AppendNumber(data, strconv.FormatInt(int64(math.Round(v)), 10), t)
}

func sum(x []float64) (total float64) {
	for _, v := range x {
		total += v
	}
	return total
}
