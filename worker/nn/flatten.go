package nn

import "github.com/gorun-ml/gorun/worker/op"

// Flatten merges all dimensions except the batch dimension into one.
type Flatten struct{}

// Apply reshapes x without copying it.
func (Flatten) Apply(b *Builder, x Value) Value { return b.Op(op.Reshape{To: op.DimsOf(0, -1)}, x) }
