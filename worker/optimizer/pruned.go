package optimizer

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
)

// Pruned wraps an optimizer with gradual magnitude pruning (Zhu and Gupta, To prune, or not to prune, 2017). It
// zeroes the smallest weights of each matrix, quickly at first and then more slowly, so that the remaining weights
// can adapt. Vectors are not pruned. A pruned model compresses well, but does not run faster.
type Pruned struct {
	Optimizer  worker.Optimizer
	Share      float64 // final fraction of each matrix's weights that are zero
	Begin, End int     // steps between which sparsity grows; later steps train the remaining weights

	steps []int64 // the step counter, as a one-element tensor
	was   [][]bool
	sizes []float32
}

// rounds is the number of pruning rounds between Begin and End.
const rounds = 20

// Init returns the wrapped optimizer's state and a step counter.
func (o *Pruned) Init(params []worker.Tensor) ([]worker.Tensor, error) {
	const name = "optimizer.Pruned"
	if err := within(name, bound{"Share", o.Share, 1}); err != nil {
		return nil, err
	}
	if o.Optimizer == nil || o.Begin < 0 || o.End < o.Begin {
		return nil, worker.BadInput(fmt.Errorf("%s: Begin is %d and End %d: want an Optimizer, and an End that is not before a Begin of 0 or more",
			name, o.Begin, o.End))
	}
	state, err := o.Optimizer.Init(params)
	if err != nil {
		return nil, err
	}
	o.steps = make([]int64, 1)
	most := 0
	for _, p := range params {
		n := 0
		if !Vectors(p) {
			n = p.Data.Len()
		}
		o.was = append(o.was, make([]bool, n))
		most = max(most, n)
	}
	o.sizes = make([]float32, most)
	return append(state, worker.Tensor{Name: "pruned.step", Shape: []int{1}, Data: kernels.Of(o.steps)}), nil
}

// Matrices returns the result of the wrapped optimizer's method (see [Muon.Matrices]), or nil if it has none.
func (o *Pruned) Matrices() tensor.MatrixOptimizer { return tensor.MatricesOf(o.Optimizer) }

// Step runs the wrapped optimizer, and then resets pruned weights to zero.
func (o *Pruned) Step(rate float64, params, grads []worker.Tensor) error {
	if o.steps == nil {
		return fmt.Errorf("optimizer: Step called before Init")
	}
	step := int(o.steps[0])
	o.steps[0]++
	if step < o.Begin {
		return o.Optimizer.Step(rate, params, grads)
	}
	for i, was := range o.was {
		if len(was) > 0 {
			for k, v := range floats(params[i]) {
				was[k] = v == 0 && step > o.Begin // before, nothing was pruned
			}
		}
	}
	if err := o.Optimizer.Step(rate, params, grads); err != nil {
		return err
	}
	every := max((o.End-o.Begin)/rounds, 1)
	more := step <= o.End && ((step-o.Begin)%every == 0 || step == o.End)
	for i, was := range o.was {
		if len(was) == 0 {
			continue
		}
		x := floats(params[i])
		for k := range x {
			if was[k] {
				x[k] = 0
			}
		}
		if more {
			o.prune(x, o.share(step))
		}
	}
	return nil
}

// share returns the target sparsity for a step between Begin and End.
func (o *Pruned) share(step int) float64 {
	left := float64(o.End-step) / float64(max(o.End-o.Begin, 1))
	return o.Share * (1 - left*left*left)
}

// prune zeroes the given fraction of x, smallest magnitudes first.
func (o *Pruned) prune(x []float32, share float64) {
	n := int(share * float64(len(x)))
	if n == 0 {
		return
	}
	sizes := o.sizes[:len(x)]
	for k, v := range x {
		sizes[k] = float32(math.Abs(float64(v)))
	}
	slices.Sort(sizes)
	for k, v := range x {
		if float32(math.Abs(float64(v))) <= sizes[n-1] {
			x[k] = 0
		}
	}
}
