// Package perrow checks whether a model's outputs can be divided among the rows of a request.
package perrow

import (
	"fmt"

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
