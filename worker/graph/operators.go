package graph

import (
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

// Linear computes x·w + b, where x is rows × in, w is in × out, and b has out elements. The bias is fused into the
// matrix multiplication. The backward pass does one multiplication for each of x and w that needs a gradient.
func Linear(x, w, b *G.Node) (*G.Node, error) { return Apply(op.Linear{Bias: true}, x, w, b) }

// ReLU computes max(x, 0) for x of any shape, in one pass over memory. gorgonia.Rectify needs two passes forward
// and three backward.
func ReLU(x *G.Node) (*G.Node, error) { return Apply(op.ReLU{}, x) }

// CrossEntropy computes -Σ labels·log(softmax(logits)) for each row, without overflow. Both operands are rows × k.
// Each row of labels must sum to 1, as one-hot labels do.
func CrossEntropy(logits, labels *G.Node) (*G.Node, error) {
	return Apply(op.CrossEntropy{}, logits, labels)
}

// SquaredError computes ½ Σ (y - target)² for each row. Both operands are rows × k.
func SquaredError(y, target *G.Node) (*G.Node, error) { return Apply(op.SquaredError{}, y, target) }
