package inside

import (
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"

	"github.com/gorun-ml/gorun/worker/internal/fused"
)

// stepFused updates each parameter with a fused kernel if it can, and with gorgonia's code otherwise.
func (s *Solver) stepFused(model []G.ValueGrad) error {
	u := s.options()
	// gorgonia takes the first step, in which it creates the moments.
	if !u.Supported() || s.Moments > 0 && s.Params() < len(model) {
		return s.solver.Step(model)
	}
	if s.Counter != nil {
		*s.Counter++
		u.Step = *s.Counter
	}
	for i, p := range model {
		if s.maybeApply(&u, i, p) {
			continue
		}
		if err := s.stepUnfused(model, i); err != nil {
			return err
		}
	}
	return nil
}

// options reads the solver's options, which a program may change between steps.
func (s *Solver) options() fused.Update {
	return fused.Update{
		Rule: s.rule, Rate: *s.Rate, Epsilon: s.Option("eps"),
		Momentum: s.Option("momentum"), Rho: s.Option("decay"), Beta1: s.Option("beta1"), Beta2: s.Option("beta2"),
		Batch: s.Option("batch"), L1: s.Option("l1reg"), L2: s.Option("l2reg"), Clip: s.Option("clip"),
		UseL1: s.Uses("useL1Reg"), UseL2: s.Uses("useL2Reg"), UseClip: s.Uses("useClip"),
	}
}

// maybeApply applies u to p, which is parameter i, if its weights, gradient and moments are flat tensors of one shape
// and type. It reports whether it did.
func (s *Solver) maybeApply(u *fused.Update, i int, p G.ValueGrad) bool {
	weights := p.Value()
	grad, err := p.Grad()
	if err != nil || s.Moments > 0 && s.cache.Index(i).IsNil() {
		return false
	}
	values := [4]G.Value{weights, grad}
	for k := range s.Moments {
		values[2+k] = s.Moment(i, k)
	}
	var f32 [4][]float32
	var f64 [4][]float64
	for k, v := range values[:2+s.Moments] {
		if !isFlat(v) || v.Dtype() != weights.Dtype() || !v.Shape().Eq(weights.Shape()) {
			return false
		}
		f32[k], f64[k] = Floats(v)
	}
	switch {
	case weights.Uintptr() == grad.Uintptr():
		return false
	case f32[0] != nil:
		u.Apply32(f32[0], f32[1], f32[2], f32[3])
	case f64[0] != nil:
		u.Apply64(f64[0], f64[1], f64[2], f64[3])
	default:
		return false
	}
	return true
}

// isFlat reports whether gorgonia computes with v by looping over all of its memory. Scalars don't qualify, because
// the solvers have other formulas for them.
func isFlat(v G.Value) bool {
	t, ok := v.(*tensor.Dense)
	if !ok || t == nil || t.IsScalar() || t.DataSize() == 0 || t.DataSize() != t.Size() {
		return false
	}
	switch t.Engine().(type) {
	case tensor.StdEng, G.StandardEngine:
		return !t.IsMaterializable() && !t.RequiresIterator() && !t.IsMasked() && t.DataOrder().IsRowMajor()
	}
	return false
}

// stepUnfused has gorgonia update parameter i alone, as part of a step that is already counted.
func (s *Solver) stepUnfused(model []G.ValueGrad, i int) error {
	if s.Counter != nil {
		*s.Counter--
	}
	if s.Moments > 0 {
		all := s.cache.Slice(0, s.Params())
		defer s.cache.Set(all)
		s.cache.Set(all.Slice(i, i+1))
	}
	return s.solver.Step(model[i : i+1])
}
