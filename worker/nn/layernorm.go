package nn

import "github.com/gorun-ml/gorun/worker/op"

// LayerNorm applies layer normalization over the last dimension, followed by a learned weight and bias (Ba et al.
// 2016).
type LayerNorm struct {
	Eps float32 // added to the variance; 0 means 1e-5
}

// Apply normalizes x.
func (l LayerNorm) Apply(b *Builder, x Value) Value {
	width := x.Shape[len(x.Shape)-1]
	return b.Op(op.LayerNorm{Eps: l.Eps}, x, b.Param("weight", Ones, width), b.Param("bias", Zeros, width))
}
