package nn

import "github.com/gorun-ml/gorun/worker/op"

// RMSNorm divides by the root mean square over the last dimension, then multiplies by a learned weight (Zhang and
// Sennrich 2019).
type RMSNorm struct {
	Eps float32 // added to the mean square; 0 means 1e-5
}

// Apply normalizes x.
func (l RMSNorm) Apply(b *Builder, x Value) Value {
	return b.Op(op.RMSNorm{Eps: l.Eps}, x, b.Param("weight", Ones, x.Shape[len(x.Shape)-1]))
}
