package optimizer

import (
	"github.com/gorun-ml/gorun/kernels/optim"
	"github.com/gorun-ml/gorun/worker"
)

// LAMB is a variant of Adam for large batches (You et al. 2020, algorithm 2). Each tensor's update is proportional
// to its norm. An Epsilon of 0 means 1e-6.
//
// Excluded parameters get a plain Adam update without weight decay. Biases and scales are too small for their norm
// to be meaningful.
type LAMB Adam

// Init allocates and returns the optimizer's state: a step counter, and the first and second moments of each
// parameter.
func (o *LAMB) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	return (*Adam)(o).init("optimizer.LAMB", params, 1e-6)
}

// NeedsWholeTensors marks LAMB as a [worker.NormBasedOptimizer]: its update depends on the norm of each whole
// tensor.
func (o *LAMB) NeedsWholeTensors() {}

// Another returns a new, uninitialized optimizer with the same settings.
func (o *LAMB) Another() worker.Optimizer {
	c := *o
	c.memory = o.another()
	return &c
}

// Step updates params from grads with the given learning rate. It is StepScaled with a factor of 1.
func (o *LAMB) Step(rate float64, params, grads []worker.Tensor) error {
	return o.StepScaled(rate, 1, params, grads)
}

// StepScaled updates params with the given learning rate, from grads multiplied by factor. It overwrites grads.
func (o *LAMB) StepScaled(rate, factor float64, params, grads []worker.Tensor) error {
	if err := o.begin(params, grads, nil); err != nil {
		return err
	}
	moments := (*Adam)(o).corrected()
	for i, p := range params {
		x, g, first, second := floats(p), floats(grads[i]), o.moments[0][i], o.moments[1][i]
		if o.excluded[i] {
			o.unit.Adam(optim.Adam{Factor: float32(factor), Keep: 1, Rate: float32(rate), Moments: moments}, x, optim.Gradient{Data: g}, first, second)
			continue
		}
		o.unit.LAMB(optim.Direction{Factor: float32(factor), Decay: float32(o.WeightDecay), Moments: moments}, float32(rate), x, g, first, second)
	}
	return nil
}
