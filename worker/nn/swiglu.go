package nn

import "github.com/gorun-ml/gorun/worker/op"

// SwiGLU is the gated layer of Llama: down_proj(SiLU(gate_proj(x))·up_proj(x)), as wide as x
// (Shazeer 2020). The weights are out × in, as torch's.
type SwiGLU struct {
	Hidden int   // units of gate_proj and of up_proj
	Bias   bool  // the three Linear layers have one
	Gate   Layer // in the place of SiLU, if not nil: GELU makes it a GEGLU
	Init   Init  // of the weights; Normal(0.02) if nil
}

// Apply applies the three Linear layers.
func (l SwiGLU) Apply(b *Builder, x Value) Value {
	linear := func(name string, out int, x Value) Value {
		return b.Apply(name, Linear{Out: out, NoBias: !l.Bias, Transposed: true, Init: l.Init.or(Normal(0.02))}, x)
	}
	if l.Gate == nil {
		l.Gate = SiLU{}
	}
	x = b.Gather(x) // so that a divided model cuts the hidden units
	gate := b.Apply("act_fn", l.Gate, linear("gate_proj", l.Hidden, x))
	return linear("down_proj", x.Shape[len(x.Shape)-1], b.Op(op.Mul{}, gate, linear("up_proj", l.Hidden, x)))
}
