package worker

import (
	"errors"
	"fmt"
	"strings"

	"github.com/gorun-ml/gorun/worker/internal/gradsync"
	"github.com/gorun-ml/gorun/worker/internal/mesh"
	"github.com/gorun-ml/gorun/worker/internal/segment"
)

// dividedTables is the phrase by which error messages refer to row-sharded embedding tables.
const dividedTables = "an Embedding that is Divided"

// settings returns the State's parallelism and sharding options as a mesh.Settings.
func (st *State) settings() mesh.Settings {
	s := mesh.Settings{Shape: mesh.Shape{Stages: max(st.Stages, 1), Parts: max(st.Split, 1)}, SecondCopy: st.SecondCopy}
	switch {
	case st.ShardParameters: // which also shards the optimizer state
		s.Rule = mesh.ShardParameters
	case st.ShardOptimizer:
		s.Rule = mesh.ShardOptimizer
	case st.ShareState:
		s.Rule = mesh.PerHost
	}
	return s
}

// coordinates returns the number of ranks in one replica of the model.
func (st *State) coordinates() int { return st.settings().Size() }

// dividedTables returns the model's row-sharded embedding tables.
func (st *State) dividedTables() []Table {
	if m, ok := st.Model.(HasEmbeddingTables); ok {
		return m.DividedTables()
	}
	return nil
}

// partitioned reports whether the model's weights are divided among the ranks, so that no rank has all of them.
func (st *State) partitioned() bool {
	return st.Model != nil && (st.coordinates() > 1 || st.ShardParameters || len(st.tables) > 0)
}

// sharded reports whether ranks hold different parts of the state, so that one rank cannot stand in for another.
func (st *State) sharded() bool { return st.partitioned() || st.Model != nil && st.ShardOptimizer }

// shape describes the mesh with the State's field names, such as "Split 2 × Stages 4". It is empty without tensor and
// pipeline parallelism.
func (st *State) shape() string {
	var axes []string
	if st.Split > 1 {
		axes = append(axes, fmt.Sprint("Split ", st.Split))
	}
	if st.Stages > 1 {
		axes = append(axes, fmt.Sprint("Stages ", st.Stages))
	}
	return strings.Join(axes, " × ")
}

// distribution returns the name of an enabled feature that shards the state or shares it between ranks, for error
// messages. It returns "" if each rank has its own full copy.
func (st *State) distribution() string {
	switch {
	case st.coordinates() > 1:
		return st.shape()
	case st.ShardParameters:
		return "ShardParameters"
	case len(st.tables) > 0:
		return dividedTables
	case st.ShardOptimizer:
		return "ShardOptimizer"
	case st.ShareState:
		return "ShareState"
	}
	return ""
}

// incompatible returns the error for two features that cannot be combined.
func incompatible(a, b string) error {
	return BadInput(fmt.Errorf("worker.State: %s cannot be combined with %s: remove one of them", a, b))
}

// checkDivision validates the degrees of tensor parallelism (State.Split) and pipeline parallelism (State.Stages).
func (st *State) checkDivision() error {
	const most = 1 << 15
	switch {
	case min(st.Split, st.Stages) < 0 || max(st.Split, st.Stages) > most:
		return BadInput(fmt.Errorf("worker.State: Split is %d and Stages %d: want each from 0 (undivided) to %d", st.Split, st.Stages, most))
	case st.coordinates() > 1 && st.Model == nil:
		return BadInput(errors.New("worker.State: Split and Stages divide a Model, and there is none: leave them out"))
	}
	return nil
}

// checkShared returns an error if State.ShareState is set, but cannot work with this operating system, model or
// optimizer, or with the State's other settings.
func (st *State) checkShared() error {
	switch {
	case !st.ShareState:
	case !segment.Supported:
		return BadInput(errors.New("worker.State: ShareState needs Linux: remove it"))
	case st.sharded():
		return incompatible("ShareState", st.distribution())
	case !implements[Relocatable](st.Model):
		return incompatible("ShareState", fmt.Sprintf("a model of type %T, which is not Relocatable", st.Model))
	case !implements[Relocatable](st.Optimizer) || !implements[DeviceOptimizer](st.Optimizer):
		return incompatible("ShareState", fmt.Sprintf("an optimizer of type %T, which is not a DeviceOptimizer and Relocatable", st.Optimizer))
	}
	return nil
}

// checkInterfaces rejects a model or an optimizer that lacks an interface that one of the State's features needs.
func (st *State) checkInterfaces() error {
	lacks := func(feature, what string) error {
		return BadInput(fmt.Errorf("worker.State: %s: a %T is not %s: build the model from package nn's layers, or remove the setting", feature, st.Model, what))
	}
	switch {
	case st.coordinates() > 1 && !implements[Splittable](st.Model):
		return lacks(st.shape(), "Splittable")
	case st.Stages > 1 && !implements[PipelineModel](st.Model):
		return lacks(st.shape(), "a PipelineModel")
	case st.ShardParameters && !implements[ShardableModel](st.Model):
		return lacks("ShardParameters", "a ShardableModel")
	case st.Recompute && !implements[Recomputer](st.Model):
		return lacks("Recompute", "a Recomputer")
	case len(st.tables) > 0 && !(implements[SparseOptimizer](st.Optimizer) && implements[ShardableOptimizer](st.Optimizer)):
		return BadInput(fmt.Errorf("the table %s is row-sharded, which %T does not support: "+
			"use optimizer.SGD, Adam, AdamW, Muon, RMSProp or AdaGrad, or an Embedding that is not Divided", st.tables[0].Name, st.Optimizer))
	case st.sharded() && !implements[ShardableOptimizer](st.Optimizer):
		return BadInput(fmt.Errorf("worker.State: %s: a %T is not a ShardableOptimizer: use another optimizer, such as optimizer.AdamW",
			st.distribution(), st.Optimizer))
	case st.Split > 1 && implements[NormBasedOptimizer](st.Optimizer):
		return incompatible("Split", fmt.Sprintf("%T, which needs the norms of whole tensors", st.Optimizer))
	}
	for _, t := range st.tables {
		if t.Rows < 1 || t.Rows > gradsync.MaxTableRows || t.Width < 1 {
			return BadInput(fmt.Errorf("the table %s has %d rows of %d numbers: want 1 to %d rows", t.Name, t.Rows, t.Width, gradsync.MaxTableRows))
		}
	}
	return nil
}

func implements[I any](x any) bool {
	_, ok := x.(I)
	return ok
}
