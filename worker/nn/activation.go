package nn

import "github.com/gorun-ml/gorun/worker/op"

// ReLU is the rectified linear unit, max(x, 0).
type ReLU struct{}

// Apply applies ReLU element-wise.
func (ReLU) Apply(b *Builder, x Value) Value { return b.Op(op.ReLU{}, x) }

// GELU is the Gaussian error linear unit, x·Φ(x), where Φ is the standard normal CDF (Hendrycks and Gimpel 2016).
// If Tanh is set, it uses the tanh approximation.
type GELU struct{ Tanh bool }

// Apply applies GELU element-wise.
func (l GELU) Apply(b *Builder, x Value) Value { return b.Op(op.GELU{Tanh: l.Tanh}, x) }

// SiLU is the sigmoid linear unit, x·sigmoid(x).
type SiLU struct{}

// Apply applies SiLU element-wise.
func (SiLU) Apply(b *Builder, x Value) Value { return b.Op(op.SiLU{}, x) }

// Tanh is the hyperbolic tangent.
type Tanh struct{}

// Apply applies tanh element-wise.
func (Tanh) Apply(b *Builder, x Value) Value { return b.Op(op.Tanh{}, x) }

// Sigmoid is the logistic function, 1 / (1 + e⁻ˣ).
type Sigmoid struct{}

// Apply applies the sigmoid element-wise.
func (Sigmoid) Apply(b *Builder, x Value) Value { return b.Op(op.Sigmoid{}, x) }
