package optimizer

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
)

// SGD is stochastic gradient descent, torch.optim.SGD. Its zero value has no momentum.
type SGD struct {
	Momentum    float64
	Dampening   float64 // each gradient is multiplied by 1 - Dampening before it is added to the momentum
	Nesterov    bool
	WeightDecay float64
	// Exclude selects parameters that get no weight decay. It may be nil.
	Exclude func(p worker.Tensor) bool

	memory
}

// Init allocates and returns the optimizer's state: a step counter and, if Momentum is not 0, a momentum buffer for
// each parameter.
func (o *SGD) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	const name = "optimizer.SGD"
	if err := within(name, bound{"Momentum", o.Momentum, 0}, bound{"Dampening", o.Dampening, 0}, bound{"WeightDecay", o.WeightDecay, 0}); err != nil {
		return nil, err
	}
	if o.Momentum == 0 {
		return o.create(name, params, o.Exclude)
	}
	return o.create(name, params, o.Exclude, "momentum")
}

// Another returns a new, uninitialized optimizer with the same settings.
func (o *SGD) Another() worker.Optimizer {
	c := *o
	c.memory = o.another()
	return &c
}

// Step updates params from grads with the given learning rate. It is StepScaled with a factor of 1.
func (o *SGD) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params with the given learning rate, from grads multiplied by factor.
func (o *SGD) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	return o.StepRows(rate, factor, params, grads, nil)
}

// StepRows is like StepScaled, with sparse gradients. If rows[i] is not nil, it is the gradient of parameter i, and
// only the rows that it lists are updated.
func (o *SGD) StepRows(rate, factor float64, params, grads []worker.Tensor, rows []*worker.Rows) error {
	if err := o.begin(params, grads, rows); err != nil {
		return err
	}
	fresh := 1 - o.Dampening
	if o.steps[0] == 1 {
		fresh = 1 // the momentum begins as the first gradient
	}
	for i, p := range params {
		decay, g := float32(o.decay(i, o.WeightDecay)), gradient(i, grads, rows)
		if o.Momentum == 0 {
			o.unit.SGD(optim.SGD{Factor: float32(factor), Decay: decay, Rate: float32(rate)}, floats(p), g)
			continue
		}
		o.unit.Momentum(optim.Momentum{
			Factor: float32(factor), Decay: decay, Rate: float32(rate),
			Momentum: float32(o.Momentum), Fresh: float32(fresh), Nesterov: o.Nesterov,
		}, floats(p), g, o.moments[0][i])
	}
	return nil
}
