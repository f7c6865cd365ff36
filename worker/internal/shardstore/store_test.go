package shardstore

import (
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// twoStages returns an empty store for a model with one parameter in each of two stages, and a table. Each optimizer
// has one tensor of 9 elements, whose name is moment.
func twoStages(t *testing.T, moment string) (*Store, *mesh.Layout) {
	var modules []mesh.Module
	for _, name := range []string{"a", "b"} {
		modules = append(modules, mesh.Module{Tensors: []mesh.Tensor{{Name: name, Shape: []int{1}, Type: kernels.Float32, Len: 1}}, Params: 1, Order: []int{0}})
	}
	l, err := mesh.Place(mesh.Settings{Shape: mesh.Shape{Stages: 2, Parts: 1}}, modules, []mesh.Table{{Name: "table", Rows: 4, Width: 2}})
	if err != nil {
		t.Fatal(err)
	}
	return New(Config{NewOptimizer: func(mesh.Key, []tensor.Tensor) (Optimizer, []tensor.Tensor, error) {
		return Optimizer{}, []tensor.Tensor{{Name: moment, Shape: []int{9}, Data: kernels.Of(make([]float32, 9))}}, nil
	}}), l
}

// A model may reuse its memory when it moves to another coordinate. The shards that it leaves may be the only copies.
func TestShardsSurviveAChangeOfCoordinate(t *testing.T) {
	s, l := twoStages(t, "m")
	memory := []float32{42}
	moveTo := func(coordinate int) {
		if err := s.SetModel(l, coordinate, []tensor.Tensor{{Data: kernels.Of(memory)}}, nil); err != nil {
			t.Fatal(err)
		}
	}
	moveTo(0)
	if err := s.Create(mesh.ReplicaKey(0)); err != nil {
		t.Fatal(err)
	}
	for _, coordinate := range []int{1, 0} {
		s.DetachModel()
		memory[0] = 0
		moveTo(coordinate)
	}
	if !slices.Equal(memory, []float32{42}) || s.Replica != s.Find(mesh.ReplicaKey(0)) {
		t.Errorf("the model has %v at its first coordinate, want its shard with 42", memory)
	}
}

func TestOptimizerStateThatCannotBeSharded(t *testing.T) {
	s, l := twoStages(t, "flat.table")
	if err := s.SetModel(l, 0, []tensor.Tensor{{Data: kernels.Of([]float32{0})}}, nil); err != nil {
		t.Fatal(err)
	}
	if err := s.Create(mesh.ReplicaKey(0), l.RowKey(0, 0, 2)); err == nil || !strings.Contains(err.Error(), "keeps flat.table, which is not in the shape of its table") {
		t.Errorf("table rows: %v", err)
	}
	if _, err := s.Parts(); err == nil || !strings.Contains(err.Error(), "optimizer tensor flat.table matches no parameter") {
		t.Errorf("a checkpoint: %v", err)
	}
}
