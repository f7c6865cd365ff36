package nn

import "github.com/gorun-ml/gorun/worker/op"

// Residual is a skip connection. It computes Body(x) + Shortcut(x), or Body(x) + x if Shortcut is nil.
type Residual struct{ Body, Shortcut Layer }

// Apply adds the outputs of both branches. It adds no prefix to the names of their parameters.
func (r Residual) Apply(b *Builder, x Value) Value {
	if r.Body == nil {
		return b.Fail("Residual has no Body")
	}
	y := r.Body.Apply(b, x)
	if r.Shortcut != nil {
		x = r.Shortcut.Apply(b, x)
	}
	return b.Op(op.Add{}, y, x)
}
