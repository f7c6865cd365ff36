package graph

import (
	"fmt"
	"reflect"
	"slices"
	"unsafe"

	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// Offsets of the unexported fields of a node that gorgonia has no reliable accessor for.
var (
	childrenOffset = fieldOffset[G.Node, G.Nodes]("children")
	nameOffset     = fieldOffset[G.Node, string]("name")
	opOffset       = fieldOffset[G.Node, G.Op]("op")
)

// fieldOffset returns the offset of a field of type T in S, which is one of gorgonia's structs.
func fieldOffset[S, T any](name string) uintptr {
	f, ok := reflect.TypeFor[S]().FieldByName(name)
	if !ok || f.Type != reflect.TypeFor[T]() {
		panic(fmt.Sprintf("%v has no field %s of the known type: its version is not the one that go.mod pins",
			reflect.TypeFor[S](), name))
	}
	return f.Offset
}

// childrenOf returns the operands of n. The caller must not modify the slice.
//
// ExprGraph.From can't be used for this. It caches the positions of nodes, so it returns another node's operands
// after gorgonia has removed a node, as it does when it turns Log(1 - x) into Log1p.
func childrenOf(n *G.Node) G.Nodes { return *(*G.Nodes)(unsafe.Add(unsafe.Pointer(n), childrenOffset)) }

// givenName returns the name that n was given, or "" if it has none. Node.Name makes one up in that case.
func givenName(n *G.Node) string { return *(*string)(unsafe.Add(unsafe.Pointer(n), nameOffset)) }

func setOp(n *G.Node, o G.Op) { *(*G.Op)(unsafe.Add(unsafe.Pointer(n), opOffset)) = o }

// replace makes n compute what other computes, so that every user of n gets the new result.
// Both must have the same shape.
func replace(n, other *G.Node) {
	setOp(n, other.Op())
	G.WithChildren(childrenOf(other))(n)
}

// ancestors lists the roots and all nodes that they are computed from, operands first.
func ancestors(roots ...*G.Node) G.Nodes {
	var sorted G.Nodes
	seen := make(map[*G.Node]bool)
	var visit func(n *G.Node)
	visit = func(n *G.Node) {
		if seen[n] {
			return
		}
		seen[n] = true
		for _, child := range childrenOf(n) {
			visit(child)
		}
		sorted = append(sorted, n)
	}
	for _, n := range roots {
		visit(n)
	}
	return sorted
}

// chain adds a sequence of operators of package op to a gorgonia graph, and keeps the first error. After an error
// its methods add nothing and return nil.
type chain struct{ err error }

func (c *chain) apply(o op.Op, operands ...*G.Node) (n *G.Node) {
	if c.err == nil {
		n, c.err = Apply(o, operands...)
	}
	return n
}

func (c *chain) reshape(x *G.Node, shape ...int) *G.Node {
	return c.apply(op.Reshape{To: op.DimsOf(shape...)}, x)
}

func (c *chain) broadcast(x *G.Node, shape ...int) *G.Node {
	return c.apply(op.Broadcast{To: op.DimsOf(shape...)}, x)
}

// filled returns a constant vector of n equal values.
func filled(g *G.ExprGraph, n int, value float32) *G.Node {
	values := dense(tensor.Shape{n}, slices.Repeat([]float32{value}, n))
	return g.AddNode(G.NewConstant(values, G.WithName(fmt.Sprintf("gorun %d times %g", n, value))))
}
