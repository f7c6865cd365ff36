package nn

import "github.com/gorun-ml/gorun/worker/op"

// Dropout zeroes each element with probability P during training, and scales the remaining elements by 1/(1-P). It
// does nothing in evaluation. The mask is drawn separately for each sample and layer name, so it does not depend on
// which rank processes the sample.
type Dropout struct{ P float32 }

// Apply applies dropout to x.
func (l Dropout) Apply(b *Builder, x Value) Value {
	b.claim(b.name("dropout"))
	return b.Op(op.Dropout{P: l.P, Layer: b.Path()}, x)
}
