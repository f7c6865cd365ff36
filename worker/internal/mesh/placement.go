package mesh

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// A Rule says whether a parameter and its optimizer state are replicated or sharded across the data-parallel ranks.
type Rule int

const (
	// Replicate keeps the weights and the optimizer state on every data-parallel peer.
	Replicate Rule = iota
	// PerHost is like Replicate, but the ranks of a host share one copy.
	PerHost
	// ShardOptimizer keeps the weights and the optimizer state on two peers, which update them. The other peers
	// cache the weights (ZeRO stage 1: Rajbhandari et al. 2020, section 5.1).
	ShardOptimizer
	// ShardParameters is like ShardOptimizer, but the other peers fetch the weights only while they use them, and
	// keep no gradients (ZeRO stage 3, or FSDP).
	ShardParameters
)

// Sharded reports whether a parameter with this rule has its optimizer state, and possibly its values, sharded
// across the data-parallel ranks. Each such parameter is stored as a separate [Shard].
func (r Rule) Sharded() bool { return r >= ShardOptimizer }

// A Tensor describes a parameter or a buffer of the model at one coordinate.
type Tensor struct {
	Name   string
	Shape  []int
	Type   kernels.Type
	Len    int  // number of elements
	Split  bool `json:",omitzero"` // each rank of the tensor-parallel group has a different slice
	Sparse bool `json:",omitzero"` // its gradient is sparse
	Bound  bool `json:",omitzero"` // the program sets it, so it has no averaged or best version
	// Matrix is set if the optimizer orthogonalizes the parameter's update.
	Matrix *tensor.Matrix `json:",omitzero"`

	Placement `json:"-"` // set by Place
}

// A Placement says where on the mesh a tensor is kept.
type Placement struct {
	Rule   Rule  // along the data axis
	Stages []int // along the pipeline axis: the stages that have the tensor; several if it is tied
}

// A Module describes the part of the model at one mesh coordinate: one tensor-parallel shard of one pipeline stage.
type Module struct {
	Tensors []Tensor // parameters, then buffers
	Params  int      // number of parameters
	Order   []int    // parameters in the order in which the backward pass completes their gradients
	Base    string   // digest of the frozen pretrained weights
}

// Find returns the index of the tensor with the given name, or -1.
func (m *Module) Find(name string) int {
	return slices.IndexFunc(m.Tensors, func(t Tensor) bool { return t.Name == name })
}

// With returns the parameters that have the given rule, in the order of the backward pass.
func (m *Module) With(rule Rule) []int {
	return slices.DeleteFunc(slices.Clone(m.Order), func(i int) bool { return m.Tensors[i].Rule != rule })
}

// sharded returns the parameters whose optimizer state or values are sharded across the data-parallel ranks, in the
// order of the backward pass.
func (m *Module) sharded() []int {
	return slices.DeleteFunc(slices.Clone(m.Order), func(i int) bool { return !m.Tensors[i].Rule.Sharded() })
}

// A Table is an embedding table whose rows are sharded across all ranks of the mesh.
type Table struct {
	Name        string
	Rows, Width int
}

// Settings are the user's choices of how to distribute the state.
type Settings struct {
	Shape
	Rule       Rule
	SecondCopy bool // keep two copies even where that doubles the memory
}

// A Layout describes the whole model and the placement of its tensors. It does not depend on the number of ranks.
type Layout struct {
	Settings
	Modules []Module // by coordinate
	Tables  []Table
}

// Place sets the Placement of the modules' tensors, and returns the resulting layout. Parameters get the rule of the
// settings, with two exceptions:
//
//   - A parameter with a sparse gradient is not sharded, because sharding would send the whole table in each step.
//   - A parameter that several coordinates share gets ShardOptimizer in place of ShardParameters, because all those
//     coordinates must combine their gradients before the update.
func Place(s Settings, modules []Module, tables []Table) (*Layout, error) {
	for part := range s.Parts {
		stages := map[string][]int{}
		for stage := range s.Stages {
			for _, t := range modules[stage*s.Parts+part].Tensors {
				stages[t.Name] = append(stages[t.Name], stage)
			}
		}
		for stage := range s.Stages {
			m := &modules[stage*s.Parts+part]
			if first := &modules[stage*s.Parts]; (m.HasMatrices() || first.HasMatrices()) && !m.sameParams(first) {
				return nil, fmt.Errorf("tensor-parallel shards 1 and %d list different parameters, so the optimizer cannot gather its matrices: "+
					"list the same ones on all shards, or use optimizer.AdamW", part+1)
			}
			for i := range m.Tensors {
				t := &m.Tensors[i]
				t.Placement = Placement{Rule: s.Rule, Stages: stages[t.Name]}
				tied := len(t.Stages) > 1
				switch {
				case t.Sparse && tied:
					return nil, fmt.Errorf("stages %d and %d both use the Sparse table %s: make it Divided or dense, or use fewer Stages",
						t.Stages[0]+1, t.Stages[1]+1, t.Name)
				case i >= m.Params, t.Sparse && s.Rule.Sharded():
					t.Rule = Replicate
				case s.Rule == ShardParameters && (tied || s.Parts > 1 && !t.Split):
					t.Rule = ShardOptimizer
				}
			}
		}
	}
	return &Layout{s, modules, tables}, nil
}

// RowCopies returns the number of ranks that hold each row of a table, on a mesh with the given number of ranks.
// Two ranks keep only one copy by default, because with two copies each would hold the whole table.
func RowCopies(ranks int, secondCopy bool) int {
	if ranks > 2 || ranks == 2 && secondCopy {
		return 2
	}
	return 1
}
