package uses

import (
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// An assignment to an unnamed struct type compiles only if all fields have the same names, types and order.
var _ struct {
	Name  string
	Shape []int
	Data  kernels.Vector
} = worker.Tensor{}

var _ struct {
	Width  int
	Packed []float32
} = worker.Rows{}

var _ interface {
	Len() int
	At(int) (int, []float32)
} = worker.Rows{}
