package optimizer

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
)

// RMSProp is torch.optim.RMSprop without its momentum.
type RMSProp struct {
	Alpha       float64 // smoothing constant of the squared-gradient average; 0 means 0.99
	Epsilon     float64 // 0 means 1e-8
	WeightDecay float64
	// Exclude selects parameters that get no weight decay. It may be nil.
	Exclude func(p worker.Tensor) bool

	memory
}

// Init allocates and returns the optimizer's state: a step counter, and the moving average of each parameter's
// squared gradient.
func (o *RMSProp) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	const name = "optimizer.RMSProp"
	o.Alpha, o.Epsilon = or(o.Alpha, 0.99), or(o.Epsilon, 1e-8)
	if err := within(name, bound{"Alpha", o.Alpha, 1}, bound{"Epsilon", o.Epsilon, 0}, bound{"WeightDecay", o.WeightDecay, 0}); err != nil {
		return nil, err
	}
	return o.create(name, params, o.Exclude, "second")
}

// Another returns a new, uninitialized optimizer with the same settings.
func (o *RMSProp) Another() worker.Optimizer {
	c := *o
	c.memory = o.another()
	return &c
}

// Step updates params from grads with the given learning rate. It is StepScaled with a factor of 1.
func (o *RMSProp) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params with the given learning rate, from grads multiplied by factor.
func (o *RMSProp) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	return o.StepRows(rate, factor, params, grads, nil)
}

// StepRows is like StepScaled, with sparse gradients. If rows[i] is not nil, it is the gradient of parameter i, and
// only the rows that it lists are updated.
func (o *RMSProp) StepRows(rate, factor float64, params, grads []worker.Tensor, rows []*worker.Rows) error {
	return o.adapt(optim.Adaptive{
		Factor: float32(factor), Beta: float32(o.Alpha), Fresh: float32(1 - o.Alpha),
		Epsilon: float32(o.Epsilon), Rate: float32(rate),
	}, o.WeightDecay, params, grads, rows)
}

// AdaGrad is torch.optim.Adagrad.
type AdaGrad struct {
	RateDecay   float64 // the rate is divided by 1 + RateDecay times the steps done
	Initial     float64 // initial value of the sums of squares
	Epsilon     float64 // 0 means 1e-10
	WeightDecay float64
	// Exclude selects parameters that get no weight decay. It may be nil.
	Exclude func(p worker.Tensor) bool

	memory
}

// Init allocates and returns the optimizer's state: a step counter, and the sum of each parameter's squared
// gradients.
func (o *AdaGrad) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	const name = "optimizer.AdaGrad"
	o.Epsilon = or(o.Epsilon, 1e-10)
	if err := within(name, bound{"RateDecay", o.RateDecay, 0}, bound{"Initial", o.Initial, 0},
		bound{"Epsilon", o.Epsilon, 0}, bound{"WeightDecay", o.WeightDecay, 0}); err != nil {
		return nil, err
	}
	state, err := o.create(name, params, o.Exclude, "second")
	for _, sums := range o.moments[0] {
		for i := range sums {
			sums[i] = float32(o.Initial)
		}
	}
	return state, err
}

// Another returns a new, uninitialized optimizer with the same settings.
func (o *AdaGrad) Another() worker.Optimizer {
	c := *o
	c.memory = o.another()
	return &c
}

// Step updates params from grads with the given learning rate. It is StepScaled with a factor of 1.
func (o *AdaGrad) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params with the given learning rate, from grads multiplied by factor.
func (o *AdaGrad) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	return o.StepRows(rate, factor, params, grads, nil)
}

// StepRows is like StepScaled, with sparse gradients. If rows[i] is not nil, it is the gradient of parameter i, and
// only the rows that it lists are updated.
func (o *AdaGrad) StepRows(rate, factor float64, params, grads []worker.Tensor, rows []*worker.Rows) error {
	var done int64
	if o.steps != nil {
		done = o.steps[0]
	}
	return o.adapt(optim.Adaptive{
		Factor: float32(factor), Beta: 1, Fresh: 1,
		Epsilon: float32(o.Epsilon), Rate: float32(rate / (1 + float64(done)*o.RateDecay)),
	}, o.WeightDecay, params, grads, rows)
}

func (m *memory) adapt(u optim.Adaptive, decay float64, params, grads []worker.Tensor, rows []*worker.Rows) error {
	if err := m.begin(params, grads, rows); err != nil {
		return err
	}
	for i, p := range params {
		u.Decay = float32(m.decay(i, decay))
		m.unit.Adaptive(u, floats(p), gradient(i, grads, rows), m.moments[0][i])
	}
	return nil
}
