package nn

import "github.com/gorun-ml/gorun/worker/op"

// A Loss is the objective that training minimizes.
type Loss interface {
	// Target returns the shape of one sample's target, given the shape of the network's output for one sample.
	Target(output Shape) Shape
	// Apply returns one loss value per row of the batch.
	Apply(b *Builder, output, target Value) Value
}

// CrossEntropy is the softmax cross-entropy loss. The outputs are logits of shape … × classes. The targets are
// class indices, and negative targets are ignored.
type CrossEntropy struct {
	OneHot bool // the targets are probabilities of shape … × classes, which sum to 1
}

// Target returns the output shape without its class dimension, or the full output shape if OneHot is set.
func (l CrossEntropy) Target(output Shape) Shape {
	if l.OneHot || len(output) == 0 {
		return output
	}
	return output[:len(output)-1]
}

// Apply returns the loss of each row.
func (l CrossEntropy) Apply(b *Builder, output, target Value) Value {
	if l.OneHot {
		return b.Op(op.CrossEntropy{}, output, target)
	}
	return b.Op(op.CrossEntropyIndex{}, output, target)
}

// SquaredError is half the sum of the squared differences between a row's outputs and its targets.
type SquaredError struct{}

// Target returns the output shape.
func (SquaredError) Target(output Shape) Shape { return output }

// Apply returns the loss of each row.
func (SquaredError) Apply(b *Builder, output, target Value) Value {
	return b.Op(op.SquaredError{}, output, target)
}
