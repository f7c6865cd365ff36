package graph

import (
	"strconv"

	"github.com/chewxy/hm"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// float32Graph holds float32 copies of another graph's nodes, which compute what gorgonia's kernels compute.
type float32Graph struct {
	graph  *G.ExprGraph
	copies map[*G.Node]*G.Node
	memory map[*G.Node][]float32 // of all leaves
}

func newFloat32Graph() float32Graph {
	return float32Graph{G.NewGraph(), make(map[*G.Node]*G.Node), make(map[*G.Node][]float32)}
}

// leaf adds a node that holds data.
func (c *float32Graph) leaf(t hm.Type, shape tensor.Shape, data []float32) *G.Node {
	n := G.NewUniqueNode(G.WithType(t), G.In(c.graph), G.WithShape(shape...), G.WithName("leaf "+strconv.Itoa(len(c.memory))))
	c.memory[n] = data
	G.WithValue(valueLike(n, data))(n)
	return n
}

// operator applies the operator of n, which must have no state, to the copies of its operands.
func (c *float32Graph) operator(n *G.Node, operands G.Nodes) (*G.Node, error) {
	if t := typeOf(n); t == "maxPoolOp" || t == "avgPoolOp" {
		return c.pool(n, operands[0])
	}
	return nodeOf(n.Op(), typeFor(n), n.Shape(), operands...), checkAgreement(n, n, 1)
}

// typeFor returns the gorgonia type of n, with float64 replaced by float32.
func typeFor(n *G.Node) hm.Type {
	of := n.Dtype()
	if of == tensor.Float64 {
		of = tensor.Float32
	}
	if len(n.Shape()) == 0 {
		return of
	}
	return G.TensorType{Dims: len(n.Shape()), Of: of}
}
