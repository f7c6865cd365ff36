package graph

import (
	"fmt"
	"hash"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/chewxy/hm"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// differentiable reports which operands of n have a gradient.
func differentiable(n *G.Node) []bool {
	operands := len(childrenOf(n))
	if n.Dtype() != tensor.Float32 {
		return nil
	}
	switch typeOf(n) {
	case "atOp", "diagFlatOp", "globalAveragePoolOp", "sliceIncrOp", "col2imOp", "yoloOp":
		return slices.Repeat([]bool{true}, operands) // gorgonia would silently drop the gradient
	}
	if strings.HasSuffix(typeOf(n), "DiffOp") {
		return slices.Repeat([]bool{true}, operands)
	}
	if o, ok := n.Op().(G.SDOp); ok {
		return o.DiffWRT(operands)
	}
	return nil
}

// differentiate returns nodes for the gradients of n's operands, where grad is the gradient of n.
func differentiate(n, grad *G.Node) (G.Nodes, error) {
	if err := refuseGradient(n); err != nil {
		return nil, err
	}
	if _, known := stock[typeOf(n)]; !known {
		return n.Op().(G.SDOp).SymDiff(childrenOf(n), n, grad)
	}
	grads := make(G.Nodes, len(childrenOf(n)))
	for i, has := range differentiable(n) {
		if !has {
			continue
		}
		operand := childrenOf(n)[i]
		grads[i] = nodeOf(gradientOp{of: n.ID(), operand: i}, typeFor(operand), operand.Shape(), n, grad)
	}
	return grads, nil
}

// nodeOf adds a node without gorgonia's inference of type and shape.
func nodeOf(o G.Op, t hm.Type, shape tensor.Shape, operands ...*G.Node) *G.Node {
	return G.NewUniqueNode(G.WithType(t), G.WithOp(o), G.WithChildren(operands), G.In(operands[0].Graph()), G.WithShape(shape...))
}

// gradientOp marks a node as the gradient of one operand of a forward node. Its own operands are the forward node
// and that node's gradient. It is never run: lowering replaces it with operators of package op, so most methods of
// G.Op are absent.
type gradientOp struct {
	G.Op
	of      int64 // the ID of the forward node
	operand int
}

// ReturnsPtr returns false, because the result is new memory.
func (gradientOp) ReturnsPtr() bool { return false }

// WriteHash writes the forward node's ID and the operand's index to h.
func (o gradientOp) WriteHash(h hash.Hash) { fmt.Fprint(h, o) }

// Hashcode returns the hash of the bytes that WriteHash writes.
func (o gradientOp) Hashcode() uint32 {
	h := fnv.New32a()
	o.WriteHash(h)
	return h.Sum32()
}

// String describes the gradient by the forward node's ID and the operand's index.
func (o gradientOp) String() string {
	return fmt.Sprintf("gradient of operand %d of node %d", o.operand, o.of)
}
