package model

import (
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/internal/tensor"
	"github.com/gorun-ml/gorun/worker/op"
)

// WeightUses tells package worker which parameters of the full network are the weights of hidden layers, and how they
// are stored. optimizer.Muon needs this. The result is nil if the network does not compile to a program of operators.
func (m *Model) WeightUses() (tensor.Uses, error) {
	n := m.described()
	if n.source != nil {
		return m.sourceUses, nil
	}
	t, built, err := n.whole().record(2, nil, nil)
	if err != nil {
		return nil, err
	}
	return weightUses(t.live([]*node{built.Output.Of.(*node)})), nil
}

// programUses finds the parameters that the inference pass predict uses only as weights of matrix multiplications
// or convolutions. It returns nil if the pass is not a compiled program.
func programUses(predict Pass, params []worker.Tensor) tensor.Uses {
	x, ok := predict.(*Planned)
	if !ok {
		return nil
	}
	names := map[*byte]string{}
	for _, p := range params {
		names[unsafe.SliceData(p.Data.Bytes)] = p.Name
	}
	nodes := make([]node, len(x.Program.Tensors))
	for v, data := range x.memory {
		nodes[v].name, nodes[v].shape = names[unsafe.SliceData(kernels.Of(data).Bytes)], x.Program.Tensors[v].Shape
	}
	var ops []*node
	for _, c := range x.Program.Code {
		if c.Op == nil {
			continue
		}
		n := &nodes[c.Out]
		n.op, n.shape = c.Op, x.Program.Tensors[c.Out].Shape
		for _, v := range c.In {
			n.in = append(n.in, &nodes[x.Program.Tensors[v].Root])
		}
		ops = append(ops, n)
	}
	return weightUses(ops)
}

// weightUses finds the leaves that the operators use only as weights. The operators must be in topological order.
func weightUses(ops []*node) tensor.Uses {
	uses, others := tensor.Uses{}, []string{""}
	feedsProduct := map[*node]bool{}
	for _, n := range slices.Backward(ops) {
		_, product := weightLayout(n.op, 1)
		for i, x := range n.in {
			feedsProduct[x] = feedsProduct[x] || feedsProduct[n] || product
			inOut, weight := weightLayout(n.op, i)
			if _, ok := n.op.(op.Product); ok && len(n.shape) > 2 { // the operand is a batch of matrices
				weight = false
			}
			if transposesLeaf(x) {
				x, inOut = x.in[0], !inOut
			}
			switch {
			case x.op != nil || transposesLeaf(n):
			case weight:
				uses[x.name] = tensor.Use{Hidden: uses[x.name].Hidden || feedsProduct[n], InOut: inOut}
			default: // such as the embedding to which an output layer is tied
				others = append(others, x.name)
			}
		}
	}
	for _, name := range others {
		delete(uses, name)
	}
	return uses
}

// weightLayout reports in weight whether the given operand of o can be a layer's weight. If so, inOut reports
// whether that weight is stored as in × out rather than out × in.
func weightLayout(o op.Op, operand int) (inOut, weight bool) {
	switch o := o.(type) {
	case op.Linear:
		return !o.TransB, operand == 1
	case op.Conv2D:
		return false, operand == 1
	case op.ConvTranspose2D:
		return true, operand == 1
	case op.Product:
		return operand == 0 && o.TransA || operand == 1 && !o.TransB, true
	}
	return false, false
}

// transposesLeaf reports whether n is the transpose of a matrix that no operator computes.
func transposesLeaf(n *node) bool {
	return n.op == op.Op(op.Transpose{Axes: op.DimsOf(1, 0)}) && n.in[0].op == nil
}
