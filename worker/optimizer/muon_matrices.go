package optimizer

import (
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Matrices returns the hooks with which package worker selects the hidden matrices and divides the Newton-Schulz
// iterations among the ranks. Programs don't call it.
func (o *Muon) Matrices() tensor.MatrixOptimizer { return (*muonMatrices)(o) }

// muonMatrices implements tensor.MatrixLauncher, which documents its methods.
type muonMatrices Muon

func (o *muonMatrices) Select(name string, shape []int, uses tensor.Uses) (*tensor.Matrix, error) {
	if err := (*Muon)(o).setDefaults(); err != nil || len(shape) < 2 || slices.Contains(shape, 0) {
		return nil, err
	}
	hidden := uses[name].Hidden
	switch {
	case o.Hidden != nil:
		hidden = o.Hidden(worker.Tensor{Name: name, Shape: shape})
	case uses == nil:
		return nil, worker.BadInput(fmt.Errorf("%s: the model doesn't tell whether %s is a hidden layer's weight: set Muon.Hidden", muonName, name))
	}
	if !hidden {
		return nil, nil
	}
	m := &tensor.Matrix{Rows: shape[0], Cols: 1, InOut: uses[name].InOut}
	for _, d := range shape[1:] {
		m.Cols *= d
	}
	return m, nil
}

func (o *muonMatrices) Orthogonalize(thread *parallel.Thread, m *tensor.Matrix, whole []float32) {
	parallel.Scratch(thread, &o.iterations).run(whole, m.Rows, m.Cols, o.Steps, o.Coefficients, o.Epsilon)
}

func (o *muonMatrices) SetMatrices(matrices []*tensor.Matrix) { o.matrices = matrices }

func (o *muonMatrices) Direction(param int) []float32 { return o.directions[o.slots[param]] }

// Propose computes a weight matrix's update direction, before orthogonalization, from its gradient g = factor·grad.
// It leaves the momentum buffer m unchanged; the step later sets it to m' = μ·m + (1−μ)·g, where μ is Momentum. The
// direction is m' or, with Nesterov momentum, μ·m' + (1−μ)·g = μ²·m + (1−μ²)·g.
func (o *muonMatrices) Propose(param int, factor float64, grad []float32) {
	direction := o.Direction(param)
	copy(direction, o.moments[0][o.slots[param]])
	toward(factor, o.gradientShare()).Update(direction, grad)
}

// gradientShare returns the coefficient of the gradient in a direction.
func (o *muonMatrices) gradientShare() float64 {
	kept := o.Momentum
	if !o.NoNesterov {
		kept *= o.Momentum
	}
	return 1 - kept
}

// computeDirection computes the final direction of a matrix without other ranks.
func (o *muonMatrices) computeDirection(param int, factor float64, grad []float32) error {
	if o.gpu() != nil {
		return o.Launch(param, factor, grad)
	}
	o.Propose(param, factor, grad)
	o.Orthogonalize(nil, o.matrices[param], o.Direction(param))
	return nil
}

func (o *muonMatrices) Ready() { o.ready = true }
