package groups

import (
	"errors"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/collectivetest"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// The mesh has three stages of two tensor-parallel ranks, and a spare. Tensor a is replicated and tied between the
// first two stages. Tensor b is split and tied between the last two.
func TestSharedTensors(t *testing.T) {
	const ranks = 7
	a, b := mesh.Tensor{Name: "a", Type: kernels.Float32, Len: 1}, mesh.Tensor{Name: "b", Type: kernels.Float32, Len: 1, Split: true}
	var modules []mesh.Module
	for _, tensors := range [][]mesh.Tensor{{a}, {a}, {a, b}, {a, b}, {b}, {b}} {
		modules = append(modules, mesh.Module{Tensors: tensors, Params: len(tensors)})
	}
	shape := mesh.Shape{Stages: 3, Parts: 2}
	layout, err := mesh.Place(mesh.Settings{Shape: shape}, modules, nil)
	if err != nil {
		t.Fatal(err)
	}
	m := mesh.Arrange(shape, []int{0, 1, 2, 3, 4, 5, 6}, []int{0, 1, 2, 3, 4, 5, mesh.None}, make([]int, ranks), false)
	aligned := [ranks][]float32{{1}, {1}, {1, 3}, {1, 4}, {3}, {4}, {7}}
	summed := [ranks][]float32{{1 + 3}, {1 + 3}, {1 + 3, 3 + 5}, {1 + 3, 4 + 6}, {3 + 5}, {4 + 6}, {7}}

	collectivetest.Run(t, ranks, func(t testing.TB, rank int, c *collective.Comm) {
		own := func() (values []float32, tensors []tensor.Tensor) {
			values = slices.Repeat([]float32{float32(rank + 1)}, len(aligned[rank]))
			for i := range values {
				tensors = append(tensors, tensor.Tensor{Data: kernels.Of(values[i : i+1])})
			}
			return values, tensors
		}
		g, err := Open(c, m, layout)
		if err != nil {
			t.Errorf("rank %d: %v", rank, err)
			return
		}
		weights, model := own()
		sums, grads := own()
		if err := errors.Join(g.Align(model), g.CopyReplicated(grads), g.SumTied(grads), c.Barrier(), g.Close()); err != nil {
			t.Errorf("rank %d: %v", rank, err)
		}
		if !slices.Equal(weights, aligned[rank]) || !slices.Equal(sums, summed[rank]) {
			t.Errorf("rank %d: weights %v and gradients %v, want %v and %v", rank, weights, sums, aligned[rank], summed[rank])
		}
	})
}
