package optimizer

import (
	"math"

	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
)

// Adam matches torch.optim.Adam (Kingma and Ba 2015). Weight decay is added to the gradient.
type Adam struct {
	Beta1       float64 // 0 means 0.9
	Beta2       float64 // 0 means 0.999
	Epsilon     float64 // 0 means 1e-8
	WeightDecay float64
	// Exclude selects parameters that get no weight decay. It may be nil.
	Exclude func(p worker.Tensor) bool

	memory
}

// Init allocates and returns the optimizer's state: a step counter, and the first and second moments of each
// parameter.
func (o *Adam) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	return o.init("optimizer.Adam", params, 1e-8)
}

func (o *Adam) init(name string, params []worker.Tensor, epsilon float64) ([]worker.Tensor, error) {
	o.Beta1, o.Beta2, o.Epsilon = or(o.Beta1, 0.9), or(o.Beta2, 0.999), or(o.Epsilon, epsilon)
	if err := within(name, bound{"Beta1", o.Beta1, 1}, bound{"Beta2", o.Beta2, 1},
		bound{"Epsilon", o.Epsilon, 0}, bound{"WeightDecay", o.WeightDecay, 0}); err != nil {
		return nil, err
	}
	return o.create(name, params, o.Exclude, "first", "second")
}

// Another returns a new, uninitialized optimizer with the same settings.
func (o *Adam) Another() worker.Optimizer {
	c := *o
	c.memory = o.another()
	return &c
}

// Step updates params from grads with the given learning rate. It is StepScaled with a factor of 1.
func (o *Adam) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params with the given learning rate, from grads multiplied by factor.
func (o *Adam) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	return o.StepRows(rate, factor, params, grads, nil)
}

// StepRows is like StepScaled, with sparse gradients. If rows[i] is not nil, it is the gradient of parameter i, and
// only the rows that it lists are updated.
func (o *Adam) StepRows(rate, factor float64, params, grads []worker.Tensor, rows []*worker.Rows) error {
	if err := o.begin(params, grads, rows); err != nil {
		return err
	}
	u := optim.Adam{Factor: float32(factor), Keep: 1, Rate: float32(rate), Moments: o.corrected()}
	for i, p := range params {
		u.Decay = float32(o.decay(i, o.WeightDecay))
		o.unit.Adam(u, floats(p), gradient(i, grads, rows), o.moments[0][i], o.moments[1][i])
	}
	return nil
}

// corrected returns the moment coefficients and bias corrections for the current step.
func (o *Adam) corrected() optim.Moments {
	t := o.steps[0]
	return optim.Moments{
		Beta1: float32(o.Beta1), Fresh1: float32(1 - o.Beta1),
		Beta2: float32(o.Beta2), Fresh2: float32(1 - o.Beta2),
		First: float32(1 / (1 - power(o.Beta1, t))), Root: float32(1 / math.Sqrt(1-power(o.Beta2, t))),
		Epsilon: float32(o.Epsilon),
	}
}

// AdamW matches torch.optim.AdamW (Loshchilov and Hutter 2019), with decoupled weight decay. A WeightDecay of 0
// means 0.01. For no weight decay, use Adam.
type AdamW Adam

// Init allocates and returns the optimizer's state: a step counter, and the first and second moments of each
// parameter.
func (o *AdamW) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	o.WeightDecay = or(o.WeightDecay, 0.01)
	return (*Adam)(o).init("optimizer.AdamW", params, 1e-8)
}

// Another returns a new, uninitialized optimizer with the same settings.
func (o *AdamW) Another() worker.Optimizer {
	c := *o
	c.memory = o.another()
	return &c
}

// Step updates params from grads with the given learning rate. It is StepScaled with a factor of 1.
func (o *AdamW) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params with the given learning rate, from grads multiplied by factor.
func (o *AdamW) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	return o.StepRows(rate, factor, params, grads, nil)
}

// StepRows is like StepScaled, with sparse gradients. If rows[i] is not nil, it is the gradient of parameter i, and
// only the rows that it lists are updated.
func (o *AdamW) StepRows(rate, factor float64, params, grads []worker.Tensor, rows []*worker.Rows) error {
	if err := o.begin(params, grads, rows); err != nil {
		return err
	}
	u := optim.Adam{Factor: float32(factor), Rate: float32(rate), Moments: (*Adam)(o).corrected()}
	for i, p := range params {
		u.Keep = float32(1 - rate*o.decay(i, o.WeightDecay))
		o.unit.Adam(u, floats(p), gradient(i, grads, rows), o.moments[0][i], o.moments[1][i])
	}
	return nil
}
