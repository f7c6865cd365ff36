package nn

import "github.com/gorun-ml/gorun/worker/op"

// SwiGLU is the gated MLP of Llama, down_proj(SiLU(gate_proj(x))·up_proj(x)) (Shazeer 2020). Its output has the
// same width as x. The weights have shape out × in, as in PyTorch.
type SwiGLU struct {
	Hidden int   // output features of gate_proj and up_proj
	Bias   bool  // gives the three Linear layers a bias
	Gate   Layer // replaces SiLU if not nil; GELU gives a GEGLU
	Init   Init  // weight initializer; Normal(0.02) if nil
}

// Apply applies the three Linear layers.
func (l SwiGLU) Apply(b *Builder, x Value) Value {
	linear := func(name string, out int, x Value) Value {
		return b.Apply(name, Linear{Out: out, NoBias: !l.Bias, Transposed: true, Init: l.Init.or(Normal(0.02))}, x)
	}
	if l.Gate == nil {
		l.Gate = SiLU{}
	}
	x = b.Gather(x) // so that tensor parallelism shards the hidden dimension
	gate := b.Apply("act_fn", l.Gate, linear("gate_proj", l.Hidden, x))
	return linear("down_proj", x.Shape[len(x.Shape)-1], b.Op(op.Mul{}, gate, linear("up_proj", l.Hidden, x)))
}
