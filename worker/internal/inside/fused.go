package inside

import (
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker/internal/fused"
)

// An Accelerator applies updates on a device, and keeps the moments there.
type Accelerator interface {
	// Apply applies u if the device holds the weights w. Otherwise it moves m and v to the host, and reports false.
	Apply(u fused.Update, w, g, m, v []byte) (applied bool, err error)
	// MoveToHost makes a moment's host memory current.
	MoveToHost(moment []byte) error
}

// Fused reports whether the solver has kernels, without which it never uses its Accelerator.
func (s *Solver) Fused() bool { return s.rule != 0 }

// stepFused updates each parameter with a fused kernel if it can, and with gorgonia's code otherwise.
func (s *Solver) stepFused(model []G.ValueGrad) error {
	u := s.options()
	// gorgonia takes the first step, in which it creates the moments.
	if !u.Supported() || s.Moments > 0 && s.Params() < len(model) {
		return s.stepOnHost(model)
	}
	if s.Counter != nil {
		*s.Counter++
		u.Step = *s.Counter
	}
	for i, p := range model {
		var err error
		if operands, flat := s.flatOperands(i, p); flat {
			err = s.apply(&u, operands)
		} else {
			err = s.stepUnfused(model, i)
		}
		if err != nil {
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

// flatOperands returns the weights, gradient and moments of p, which is parameter i. It reports false unless they are
// distinct flat tensors of one shape and floating-point type.
func (s *Solver) flatOperands(i int, p G.ValueGrad) (operands [4]G.Value, ok bool) {
	weights := p.Value()
	grad, err := p.Grad()
	if err != nil || s.Moments > 0 && s.cache.Index(i).IsNil() {
		return operands, false
	}
	operands[0], operands[1] = weights, grad
	for k := range s.Moments {
		operands[2+k] = s.Moment(i, k)
	}
	for _, v := range operands[:2+s.Moments] {
		if !isFlat(v) || v.Dtype() != weights.Dtype() || !v.Shape().Eq(weights.Shape()) {
			return operands, false
		}
	}
	return operands, weights.Uintptr() != grad.Uintptr() && Vector(weights).Len() > 0
}

// apply applies u to the result of flatOperands.
func (s *Solver) apply(u *fused.Update, operands [4]G.Value) error {
	var raw [4][]byte
	var f32 [4][]float32
	var f64 [4][]float64
	for k, v := range operands[:2+s.Moments] {
		raw[k] = Vector(v).Bytes
		f32[k], f64[k] = Floats(v)
	}
	if s.Accelerator != nil {
		if applied, err := s.Accelerator.Apply(*u, raw[0], raw[1], raw[2], raw[3]); applied || err != nil {
			return err
		}
	}
	if f32[0] != nil {
		u.Apply32(f32[0], f32[1], f32[2], f32[3])
	} else {
		u.Apply64(f64[0], f64[1], f64[2], f64[3])
	}
	return nil
}

// Vector returns the memory of a float32 or float64 value. It is empty for any other value.
func Vector(v G.Value) kernels.Vector {
	narrow, wide := Floats(v)
	if narrow != nil {
		return kernels.Of(narrow)
	}
	return kernels.Of(wide)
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
	return s.stepOnHost(model[i : i+1])
}

// stepOnHost takes the moments in the solver's cache back from the accelerator, and runs gorgonia's own code.
func (s *Solver) stepOnHost(model []G.ValueGrad) error {
	for i := range s.Params() {
		if s.Accelerator == nil || s.cache.Index(i).IsNil() {
			continue
		}
		for k := range s.Moments {
			if err := s.Accelerator.MoveToHost(Vector(s.Moment(i, k)).Bytes); err != nil {
				return err
			}
		}
	}
	return s.solver.Step(model)
}
