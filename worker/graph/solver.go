package graph

import (
	"errors"
	"fmt"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/inside"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// Solver adapts a gorgonia solver for use as the optimizer of a distributed model. It supports vanilla SGD,
// Momentum, RMSProp, AdaGrad, Adam and AdamW. The learning rate passed to each step overrides the solver's own, and
// the other options still apply. The solver's moments and counters are exposed as tensors, so they are sent to
// joining ranks and saved in checkpoints.
//
// The solver receives the gradient of the global batch's loss, and gorgonia.WithBatchSize divides it as in a gorgonia
// program. The option suits a summed loss. A mean, or one loss per row, is already averaged.
func Solver(s G.Solver) worker.Optimizer { return &solver{solver: s} }

type solver struct {
	solver G.Solver
	inside *inside.Solver
	step   []int64 // the solver's step counter, where it has one
	// first and second are the moments of each parameter, if the solver has them. The adapter owns this memory,
	// because some solvers reallocate theirs at every step.
	first, second [][]float32
}

// open gives access to the internal state of s. It rejects configurations that would not train correctly.
func open(s G.Solver) (*inside.Solver, error) {
	opened, err := inside.OpenSolver(s)
	_, setsRate := s.(*G.BarzilaiBorweinSolver)
	_, momentum := s.(*G.Momentum)
	switch {
	case setsRate || errors.Is(err, inside.ErrUnknownSolver):
		return nil, fmt.Errorf("solver %T is not supported: use gorgonia's VanillaSolver, Momentum, RMSPropSolver, AdaGradSolver, "+
			"AdamSolver or AdamW, or keep your own training loop with package dist", s)
	case err != nil:
		return nil, err
	case opened.Params() > 0:
		return nil, fmt.Errorf("solver %T has been used before: give each job a new one", s)
	}
	for field, option := range map[string]string{"useL1Reg": "WithL1Reg", "useL2Reg": "WithL2Reg"} {
		if momentum && opened.Uses(field) {
			return nil, fmt.Errorf("gorgonia's Momentum applies %s to the velocity, not to the weights: "+
				"leave the option out, or use AdamSolver or VanillaSolver", option)
		}
	}
	return opened, nil
}

// Init allocates the gorgonia solver's step counter and moments, and returns them as tensors.
func (s *solver) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	if s.inside != nil {
		return nil, fmt.Errorf("solver %T: Init was called twice", s.solver)
	}
	opened, err := open(s.solver)
	if err != nil {
		return nil, err
	}
	var state []worker.Tensor
	if opened.Counter != nil {
		s.step = make([]int64, 1)
		state = append(state, worker.Tensor{Name: "step", Shape: []int{1}, Data: kernels.Of(s.step)})
	}
	moment := func(of worker.Tensor, name string) []float32 {
		data := make([]float32, of.Data.Len())
		state = append(state, worker.Tensor{Name: name + "." + of.Name, Shape: of.Shape, Data: kernels.Of(data)})
		return data
	}
	for _, p := range params {
		if p.Data.Type != kernels.Float32 {
			return nil, fmt.Errorf("parameter %s is %v: gorgonia's solvers are used with float32 only", p.Name, p.Data.Type)
		}
		if opened.Moments >= 1 {
			s.first = append(s.first, moment(p, "first"))
		}
		if opened.Moments >= 2 {
			s.second = append(s.second, moment(p, "second"))
		}
	}
	opened.Allocate(len(params))
	s.inside = opened
	return state, nil
}

// Step updates params with the solver. It overwrites grads.
func (s *solver) Step(rate float64, params, grads []worker.Tensor) error {
	if s.inside == nil {
		return fmt.Errorf("solver %T: Step was called before Init", s.solver)
	}
	if len(params) != len(grads) || s.first != nil && len(params) != len(s.first) {
		return fmt.Errorf("solver %T: %d parameters and %d gradients: both counts must match the parameters passed to Init", s.solver, len(params), len(grads))
	}
	*s.inside.Rate = rate
	if s.step != nil {
		*s.inside.Counter = int(s.step[0])
	}
	pairs := make([]G.ValueGrad, len(params))
	for i, p := range params {
		pairs[i] = pair{view(p.Shape, kernels.As[float32](p.Data)), view(p.Shape, kernels.As[float32](grads[i].Data))}
		for j, moment := range s.momentsOf(i) {
			s.inside.SetMoment(i, j, view(p.Shape, moment))
		}
	}
	if err := s.inside.Step(pairs); err != nil {
		return fmt.Errorf("solver %T: %w", s.solver, err)
	}
	if s.step != nil {
		s.step[0] = int64(*s.inside.Counter)
	}
	for i := range params {
		for j, moment := range s.momentsOf(i) {
			data, err := floats(s.inside.Moment(i, j))
			if err != nil {
				return fmt.Errorf("solver %T: moment of %s %w", s.solver, params[i].Name, err)
			}
			copy(moment, data) // source and destination are the same if the solver updates in place
		}
	}
	return nil
}

func (s *solver) momentsOf(param int) [][]float32 {
	switch {
	case s.second != nil:
		return [][]float32{s.first[param], s.second[param]}
	case s.first != nil:
		return [][]float32{s.first[param]}
	}
	return nil
}

// view returns a tensor backed by data. A scalar parameter becomes a vector of length 1, because gorgonia's scalars
// are copies.
func view(shape []int, data []float32) *tensor.Dense {
	if len(shape) == 0 {
		shape = []int{1}
	}
	return dense(shape, data)
}

// pair is a parameter and its gradient. It implements G.ValueGrad.
type pair struct{ value, grad *tensor.Dense }

// Value returns the parameter.
func (p pair) Value() G.Value { return p.value }

// Grad returns the parameter's gradient.
func (p pair) Grad() (G.Value, error) { return p.grad, nil }
