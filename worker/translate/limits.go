package translate

import (
	"fmt"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/ram"
	"github.com/gorun-ml/gorun/serving/onnx"
)

// smallTensor is the number of elements up to which a tensor is assumed to fit into memory.
const smallTensor = 1 << 24

// fits returns an error if v alone is larger than all the memory that the process may use. Whoever runs the program
// checks the tensors that are live together. A program for training may run on a GPU or in shards, so its tensors are
// not compared with this host's memory.
func (g *graph) fits(v Value) error {
	n, err := onnx.Elements(v.stored())
	if err != nil || g.training || n <= max(g.largest, smallTensor) {
		return err
	}
	if budget, limit := ram.Budget(1); 4*int64(n) > budget {
		return fmt.Errorf("shape %v %w", v.Shape, &ram.ShortageError{Need: 4 * ram.Bytes(n), Free: ram.Bytes(budget), Limit: limit})
	}
	g.largest = n
	return nil
}

// allocate returns zeroed elements for a tensor of the given shape, which may come from a request. If they don't fit
// into memory, it panics with an error that graph.node, or the program's run, returns.
func allocate[T any](shape ...int) []T {
	n, err := onnx.Elements(shape)
	if err != nil {
		panic(err)
	}
	if err := ram.Check(int64(n) * int64(unsafe.Sizeof(*new(T)))); err != nil {
		panic(fmt.Errorf("shape %v %w", shape, err))
	}
	return make([]T, n)
}
