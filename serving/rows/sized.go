package rows

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
)

// sized returns spec with its dynamic dimensions set to the array lengths in text, one JSON row. The first row
// determines the shape of the input tensor t, and all later rows must match it.
func sized(text []byte, spec serving.Spec, t *serving.Tensor) (serving.Spec, error) {
	if !slices.Contains(spec.Shape[1:], serving.Open) {
		return spec, nil
	}
	found := lengths(text, len(spec.Shape)-1)
	shape := slices.Clone(spec.Shape)
	for i, size := range found {
		if size == 0 {
			return spec, errors.New("cannot determine the row's shape: want arrays nested as deep as the model's dimensions")
		}
		if shape[1+i] == serving.Open {
			shape[1+i] = size
		}
	}
	if len(t.Data) == 0 {
		copy(t.Shape[1:], shape[1:])
	} else if !slices.Equal(t.Shape[1:], shape[1:]) {
		return spec, fmt.Errorf("a row of shape %v after others of %v: pad them to the same length, or send them separately", shape[1:], t.Shape[1:])
	}
	spec.Shape = shape
	return spec, nil
}

// lengths returns, for a nested JSON array, the length of the first array at each nesting depth, or 0 for a depth
// that has no array.
func lengths(text []byte, depths int) []int {
	list, closed := make([]int, depths), make([]bool, depths)
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted:
			if c == '\\' {
				i++
			}
			quoted = c != '"'
		case c == '"':
			quoted = true
		case c == '[':
			depth++
			if depth <= depths && list[depth-1] == 0 {
				list[depth-1] = 1
			}
		case c == ']':
			if depth > 0 && depth <= depths {
				closed[depth-1] = true
			}
			depth--
		case c == ',' && depth > 0 && depth <= depths && !closed[depth-1]:
			list[depth-1]++
		}
	}
	return list
}
