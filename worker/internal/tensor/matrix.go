package tensor

import (
	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/worker/internal/cut"
)

// A Use describes a parameter that a model uses only as the weight of matrix multiplications or convolutions.
type Use struct {
	Hidden bool // a later multiplication or convolution depends on the result, so this is not an output layer
	InOut  bool // the first dimension is the input's, which is the transpose of PyTorch's layout
}

// Uses maps the names of a model's weights to their uses. Parameters such as biases and embeddings have no entry. A
// nil map means that the uses are unknown.
type Uses map[string]Use

// A Matrix describes a parameter whose update is orthogonalized. Rows is the first dimension of the full tensor, and
// Cols is the product of the others.
type Matrix struct {
	Rows, Cols int
	InOut      bool    `json:",omitzero"` // see Use
	Cut        cut.Cut `json:",omitzero"` // the tensor-parallel shard that the parameter holds
}

// Cost is roughly a third of the multiply-adds that orthogonalizing the matrix takes.
func (m *Matrix) Cost() float64 {
	short, long := float64(min(m.Rows, m.Cols)), float64(max(m.Rows, m.Cols))
	return short * short * (2*short + long)
}

// A MatrixOptimizer is the part of an optimizer, such as Muon, that works on whole matrices. It lets the ranks compute
// the update directions of a step together, before any of them changes its state. The optimizer's next step then only
// applies those directions. A param is an index into the argument of the optimizer's Init.
type MatrixOptimizer interface {
	// Select returns the Matrix of a dense parameter with the given full shape, or nil if the parameter is updated
	// element by element. It needs no Init.
	Select(name string, shape []int, uses Uses) (*Matrix, error)
	// Orthogonalize replaces the direction of a full matrix with its final value. It needs no Init. The
	// threads of a parallel.For may call it concurrently; any other caller passes a nil thread.
	Orthogonalize(thread *parallel.Thread, m *Matrix, whole []float32)

	// SetMatrices gives the result of Select for each parameter. It must precede Init.
	SetMatrices(matrices []*Matrix)
	// Direction returns the memory of a selected parameter's direction, which has the parameter's shape.
	Direction(param int) []float32
	// Propose writes to that memory the direction that follows from the momentum and from grad times factor.
	Propose(param int, factor float64, grad []float32)
	// Ready declares that all directions are final, for the next step only.
	Ready()
}

// A MatrixLauncher is a MatrixOptimizer that can compute its directions on a GPU.
type MatrixLauncher interface {
	MatrixOptimizer
	// Scratch returns the arrays that need GPU copies besides the optimizer's state. They include the directions.
	Scratch() [][]float32
	// Launch does the work of Propose and Orthogonalize on the GPU that the optimizer runs on.
	Launch(param int, factor float64, grad []float32) error
}

// MatricesOf returns the MatrixOptimizer of an optimizer, or nil if it has none.
func MatricesOf(optimizer any) MatrixOptimizer {
	if o, ok := optimizer.(interface{ Matrices() MatrixOptimizer }); ok {
		return o.Matrices()
	}
	return nil
}
