package rows

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/serving"
)

// sized is spec with the sizes that a row has, where it takes any. All rows of a tensor have those of
// its first one, which it is given.
func sized(text []byte, spec serving.Spec, t *serving.Tensor) (serving.Spec, error) {
	if !slices.Contains(spec.Shape[1:], serving.Open) {
		return spec, nil
	}
	found := lengths(text, len(spec.Shape)-1)
	shape := slices.Clone(spec.Shape)
	for i, size := range found {
		if size == 0 {
			return spec, errors.New("a row has no length: want arrays, as deep as the model's dimensions")
		}
		if shape[1+i] == serving.Open {
			shape[1+i] = size
		}
	}
	if len(t.Data) == 0 {
		copy(t.Shape[1:], shape[1:])
	} else if !slices.Equal(t.Shape[1:], shape[1:]) {
		return spec, fmt.Errorf("a row of shape %v after others of %v: fill them up to one length, or ask for them one by one", shape[1:], t.Shape[1:])
	}
	spec.Shape = shape
	return spec, nil
}

// lengths is how many elements the first array has at each depth of nested ones; 0 where there is none.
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
