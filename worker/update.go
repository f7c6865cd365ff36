package worker

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/steptime"
)

// apply averages the gradients over the global batch, clips them, and runs the optimizer. weight is the number of
// samples in that batch. Unless the optimizer is sharded, any failure here occurs on all ranks.
func (x *stepper) apply(weight int) (loss float64, err error) {
	x.timings.Record(steptime.Other)
	defer x.timings.Record(steptime.Optimizer)
	factor := 1 / x.ignored.divisor(weight)
	loss = float64(x.reducer.Loss()) * factor
	factor *= x.clip(factor)
	ranks := float64(x.comm.Size())
	if x.groups != nil {
		ranks = float64(x.groups.replicas)
	}
	if at := x.st.position; at.World > 0 {
		ranks = at.RateRanks(x.st.step, x.st.Ramp)
	}
	rate := x.st.Rate.at(x.st.step, ranks) * x.st.record.factor()
	if x.st.scales {
		rate *= ranks
	}
	if rows := x.reducer.Rows(); rows != nil && x.st.host == nil {
		if err = x.st.Optimizer.(SparseOptimizer).StepRows(rate, factor, x.params, x.reducer.Grads(), rows); err != nil {
			err = fmt.Errorf("optimizer: %w", err)
		}
	} else if x.st.held != nil {
		err = x.st.held.apply(x, rate, factor)
	} else {
		err = update(x.st.Optimizer, rate, factor, x.params, x.reducer.Grads())
	}
	if err == nil {
		err = x.st.tables.update(rate, factor)
	}
	if err != nil {
		return 0, err
	}
	if x.observer != nil {
		x.observer.Absorb(x.reducer.Stats(), weight)
	}
	x.st.step++
	if x.reducer.Wire() == kernels.Float16 {
		x.st.scaling = x.reducer.Scale().Next()
	}
	return loss, nil
}

// update runs an optimizer step on gradients that must first be multiplied by factor.
func update(o Optimizer, rate, factor float64, params, grads []Tensor) (err error) {
	if f, ok := o.(Fused); ok {
		err = f.StepScaled(rate, factor, params, grads)
	} else {
		for _, g := range grads {
			kernels.Scale32(kernels.As[float32](g.Data), float32(factor))
		}
		err = o.Step(rate, params, grads)
	}
	if err != nil {
		err = fmt.Errorf("optimizer: %w", err)
	}
	return err
}

// clip returns the factor that clips the gradients to State.ClipNorm. The argument factor converts the summed
// gradients to their average, whose global norm is what is clipped. All ranks have the same gradients, so the norm
// is bit-identical everywhere.
func (x *stepper) clip(factor float64) float64 {
	if x.st.ClipNorm == 0 {
		return 1
	}
	x.norm = x.length() * factor
	const epsilon = 1e-6 // as in torch.nn.utils.clip_grad_norm_
	return min(1, x.st.ClipNorm/(x.norm+epsilon))
}

// length returns the norm of all gradients, wherever they are stored.
func (x *stepper) length() float64 {
	if x.groups != nil {
		return x.groups.length
	}
	others := x.tables.norm()
	if x.st.fsdp != nil {
		others = math.Hypot(math.Sqrt(x.st.fsdp.squares[0]), others)
	}
	return x.reducer.Norm(others)
}

// skip counts a step without applying its gradients.
func (x *stepper) skip(weight int) (loss float64) {
	x.timings.Record(steptime.Other)
	x.st.tables.skip()
	x.st.step++
	return float64(x.reducer.Loss()) / x.ignored.divisor(weight)
}

// checkRate reports an invalid initial learning rate, which would otherwise show only in later steps.
func (s *Session) checkRate() error {
	if s.st.step > 0 {
		return nil
	}
	switch rate := s.st.Rate.at(0, float64(s.replicas())); {
	case math.IsNaN(rate) || math.IsInf(rate, 0):
		return BadInput(fmt.Errorf("the learning rate is %v: want a number above 0, such as 0.01", rate))
	case rate < 0:
		s.Log("warning: the learning rate is %v: a negative rate increases the loss", rate)
	}
	return nil
}
