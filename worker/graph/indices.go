package graph

import (
	"slices"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

// indicesOf returns the valid range of each input. An input that is used as an index must be in range, and any
// other integer input must be exactly representable as float32.
func indicesOf(needed, inputs G.Nodes) []worker.Index {
	all := make([]worker.Index, len(inputs))
	for i, n := range inputs {
		if isInteger(n) {
			all[i] = worker.Index{Below: exactIntegers, Negative: true, What: "integers that float32 holds exactly"}
		}
	}
	for _, n := range needed {
		x := indexOf(n)
		if x.Below == 0 {
			continue
		}
		from := childrenOf(n)[1]
		for typeOf(from) == "reshapeOp" || typeOf(from) == "transposeOp" || convertsIntegers(from) {
			from = childrenOf(from)[0]
		}
		if i := slices.Index(inputs, from); i >= 0 && (all[i].Below == 0 || x.Below < all[i].Below) {
			all[i] = x
		}
	}
	return all
}

// indexOf returns the valid index range if n's operator uses its second operand as indices, as an embedding lookup
// does. Otherwise it returns the zero Index.
func indexOf(n *G.Node) worker.Index {
	children := childrenOf(n)
	if a, ok := n.Op().(*opAdapter); ok && len(children) >= 2 {
		return model.Index(a.Op, op.Shape(children[0].Shape()))
	}
	if typeOf(n) == "byIndicesOp" {
		return worker.Index{Below: children[0].Shape()[stockNode{n}.field("axis").Int()], What: "positions for ByIndices"}
	}
	return worker.Index{}
}

// meanOver returns the position of the input that holds the class indices if losses is their cross-entropy, and -1
// otherwise.
func meanOver(losses *G.Node, inputs G.Nodes) int {
	losses = stripReshapes(losses)
	if a, ok := losses.Op().(*opAdapter); !ok || a.Op != (op.CrossEntropyIndex{}) {
		return -1
	}
	return slices.Index(inputs, stripReshapes(childrenOf(losses)[1]))
}

// stripReshapes follows n back through reshapes and integer conversions, and returns the node that they start from.
func stripReshapes(n *G.Node) *G.Node {
	for typeOf(n) == "reshapeOp" || convertsIntegers(n) {
		n = childrenOf(n)[0]
	}
	return n
}
