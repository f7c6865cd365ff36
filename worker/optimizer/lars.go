package optimizer

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
)

// LARS is SGD with momentum for large batches (You, Gitman and Ginsburg 2017, algorithm 1):
// each tensor has a rate of its own, in proportion to its norm over that of its gradient.
//
// Excluded parameters have no weight decay and move as SGD's.
type LARS struct {
	Momentum    float64 // 0 means 0.9
	Trust       float64 // the share of its norm that a tensor moves by, times the rate; 0 means 0.001
	WeightDecay float64
	Exclude     func(p worker.Tensor) bool // nil for none

	memory
}

// Init returns the momentum of each parameter.
func (o *LARS) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	const name = "optimizer.LARS"
	o.Momentum, o.Trust = or(o.Momentum, 0.9), or(o.Trust, 0.001)
	if err := within(name, bound{"Momentum", o.Momentum, 0}, bound{"Trust", o.Trust, 0}, bound{"WeightDecay", o.WeightDecay, 0}); err != nil {
		return nil, err
	}
	return o.create(name, params, o.Exclude, "momentum")
}

// NeedsWholeTensors makes it a worker.Normed.
func (o *LARS) NeedsWholeTensors() {}

// Another has the same settings, and is before its Init.
func (o *LARS) Another() worker.Optimizer {
	c := *o
	c.memory = o.another()
	return &c
}

// Step is StepScaled with a factor of 1.
func (o *LARS) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params. The rate is part of the momentum, as in the paper.
func (o *LARS) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	if err := o.begin(params, grads, nil); err != nil {
		return err
	}
	u := optim.Momentum{Factor: float32(factor), Rate: 1, Momentum: float32(o.Momentum), Fresh: float32(rate)}
	for i, p := range params {
		x, g := floats(p), floats(grads[i])
		if o.excluded[i] {
			u.Decay = 0
			o.unit.Momentum(u, x, optim.Gradient{Data: g}, o.moments[0][i])
			continue
		}
		u.Decay = float32(o.WeightDecay)
		o.unit.LARS(u, float32(o.Trust), x, g, o.moments[0][i])
	}
	return nil
}
