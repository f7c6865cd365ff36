package mesh

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// matrixModule returns a module with one square matrix per side, of which it holds the given numbers of elements.
func matrixModule(sides, elements []int) Module {
	m := Module{Params: len(sides)}
	for i, side := range sides {
		m.Order = append(m.Order, i)
		m.Tensors = append(m.Tensors, Tensor{Name: string(rune('a' + i)), Len: elements[i], Split: true, Matrix: &tensor.Matrix{Rows: side, Cols: side}})
	}
	return m
}

func TestMatricesAreBalancedOverReplicas(t *testing.T) {
	m := matrixModule([]int{4, 4, 5, 4}, make([]int, 4))
	params, computedBy := m.Matrices(2, make([]int, 4))
	if !slices.Equal(params, []int{2, 0, 1, 3}) || !slices.Equal(computedBy, []int{0, 1, 1, 0}) {
		t.Errorf("parameters %v go to replicas %v, want [2 0 1 3] to [0 1 1 0]", params, computedBy)
	}
}

func TestShardsOfMatrixHaveOwnersInOneReplica(t *testing.T) {
	sides, shape := []int{3, 3, 3}, Shape{Stages: 1, Parts: 2}
	l, err := Place(Settings{Shape: shape, Rule: ShardOptimizer}, []Module{matrixModule(sides, []int{6, 3, 3}), matrixModule(sides, []int{3, 3, 9})}, nil)
	if err != nil {
		t.Fatal(err)
	}
	m := Arrange(shape, []int{0, 1, 2, 3}, slices.Repeat([]int{None}, 4), make([]int, 4), false)
	if owners := Assign(m, l, make(Inventory, 4)).Owners; !slices.Equal(owners[0], owners[1]) {
		t.Errorf("the tensor-parallel shards have the owners %v", owners)
	}
	_, err = Place(Settings{Shape: shape}, []Module{matrixModule(sides, sides), matrixModule(sides[:2], sides)}, nil)
	if want := "list different parameters"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Place = %v, want %q", err, want)
	}
}
