// Package onnxbuild appends nodes to an ONNX graph, and names them and their outputs.
package onnxbuild

import "github.com/gorun-ml/gorun/serving/onnx"

// A Builder appends nodes to a list. The caller adds them in topological order.
type Builder struct {
	nodes *[]onnx.Node
	name  func(op string, index int) string // nil if a node is named after its first output
}

// Into returns a Builder that appends to *nodes, and names each node after its first output.
func Into(nodes *[]onnx.Node) Builder { return Builder{nodes: nodes} }

// NamedBy returns a Builder for the same list that calls name to name each node. index is the node's position in the
// list.
func (b Builder) NamedBy(name func(op string, index int) string) Builder {
	return Builder{b.nodes, name}
}

// Named returns a Builder that appends to the same list of nodes as b, but uses the given node name. Use it to add
// a single node.
func (b Builder) Named(name string) Builder {
	return b.NamedBy(func(string, int) string { return name })
}

// Add appends a node with one output, and returns the name of that output. If out is empty, the output is named after
// the node, which requires a Builder from NamedBy or Named.
func (b Builder) Add(op, out string, in []string, attributes ...onnx.Attribute) string {
	if out == "" {
		out = b.name(op, len(*b.nodes))
	}
	b.AddOutputs(op, []string{out}, in, attributes...)
	return out
}

// AddOutputs appends a node with one or more outputs.
func (b Builder) AddOutputs(op string, out, in []string, attributes ...onnx.Attribute) {
	name := out[0]
	if b.name != nil {
		name = b.name(op, len(*b.nodes))
	}
	*b.nodes = append(*b.nodes, onnx.Node{Op: op, Name: name, In: in, Out: out, Attributes: attributes})
}
