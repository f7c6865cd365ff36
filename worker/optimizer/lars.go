package optimizer

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
)

// LARS is SGD with momentum for large batches (You, Gitman and Ginsburg 2017, algorithm 1). Each tensor's learning
// rate is proportional to the ratio of its norm to its gradient's norm.
//
// Excluded parameters get a plain SGD update without weight decay.
type LARS struct {
	Momentum    float64 // 0 means 0.9
	Trust       float64 // trust coefficient; 0 means 0.001
	WeightDecay float64
	Exclude     func(p worker.Tensor) bool // selects parameters that get a plain SGD update; may be nil

	memory
}

// Init allocates and returns the optimizer's state: a step counter, and a momentum buffer for each parameter.
func (o *LARS) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	const name = "optimizer.LARS"
	o.Momentum, o.Trust = or(o.Momentum, 0.9), or(o.Trust, 0.001)
	if err := within(name, bound{"Momentum", o.Momentum, 0}, bound{"Trust", o.Trust, 0}, bound{"WeightDecay", o.WeightDecay, 0}); err != nil {
		return nil, err
	}
	return o.create(name, params, o.Exclude, "momentum")
}

// NeedsWholeTensors marks LARS as a [worker.NormBasedOptimizer]: its update depends on the norm of each whole
// tensor.
func (o *LARS) NeedsWholeTensors() {}

// Another returns a new, uninitialized optimizer with the same settings.
func (o *LARS) Another() worker.Optimizer {
	c := *o
	c.memory = o.another()
	return &c
}

// Step updates params from grads with the given learning rate. It is StepScaled with a factor of 1.
func (o *LARS) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params from grads multiplied by factor. The learning rate is applied inside the momentum
// buffer, as in the paper.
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
