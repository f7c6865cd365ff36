// Package perrow checks whether a model's outputs can be divided among the rows of a request, and joins the outputs of
// a request that was computed in parts.
package perrow

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving"
)

// A Model declares its inputs and outputs.
type Model interface {
	Inputs() []serving.Spec
	Outputs() []serving.Spec
}

// Check returns an error that names the first of m's outputs, out, that does not have one row for each of the
// request's rows. If the model takes any number of rows, an output with a fixed first dimension, such as a weight, is
// an error even if its size happens to match. The exception is a request of one row, which gets the whole output.
func Check(m Model, out []serving.Tensor, rows int) error {
	dynamic, specs := m.Inputs()[0].Batched(), m.Outputs()
	for i, t := range out {
		fixed := len(specs[i].Shape) > 0 && !specs[i].Batched() // a model need not declare an output's shape
		if t.Rows() != rows || rows > 1 && dynamic && fixed {
			return fmt.Errorf("output %s has the shape %v, whose first dimension is not the batch dimension", t.Name, t.Shape)
		}
	}
	return nil
}

// Append appends the outputs of a part of a request to those of the earlier parts, which are nil at first. rows is the
// number of rows in the whole request. The first call allocates the whole outputs, or refuses the request if they don't
// fit into memory.
func Append(whole, part []serving.Tensor, rows int) ([]serving.Tensor, error) {
	if whole != nil {
		for i, t := range part {
			whole[i].Data = append(whole[i].Data, t.Data...)
			whole[i].Shape[0] += t.Shape[0]
		}
		return whole, nil
	}
	if part[0].Rows() == rows {
		return part, nil
	}
	if err := CheckMemory(part, float64(rows)/float64(max(part[0].Rows(), 1))); err != nil {
		return nil, err
	}
	for i, t := range part {
		part[i].Shape = slices.Clone(t.Shape)
		part[i].Data = append(make([]byte, 0, len(t.Data)*rows/max(t.Rows(), 1)), t.Data...)
	}
	return part, nil
}

// CheckMemory refuses a request if that many times the size of the tensors out doesn't fit into memory.
func CheckMemory(out []serving.Tensor, times float64) error {
	bytes := 0
	for _, t := range out {
		bytes += len(t.Data)
	}
	if err := ram.Check(int64(times * float64(bytes))); err != nil {
		return &serving.BadRequest{Err: fmt.Errorf("holding and encoding the answer %v: use fewer rows at a time", err)}
	}
	return nil
}
