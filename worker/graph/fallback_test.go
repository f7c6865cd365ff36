package graph

import (
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/chewxy/hm"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// custom is an operator of the user's: the identity. Like many of gorgonia's, it overwrites its operand.
type custom struct{ name string }

func (custom) Arity() int              { return 1 }
func (custom) Type() hm.Type           { return hm.NewFnType(hm.TypeVariable('a'), hm.TypeVariable('a')) }
func (custom) ReturnsPtr() bool        { return false }
func (custom) CallsExtern() bool       { return false }
func (custom) OverwritesInput() int    { return 0 }
func (custom) DiffWRT(int) []bool      { return []bool{true} }
func (c custom) WriteHash(h hash.Hash) { fmt.Fprint(h, c) }
func (c custom) Hashcode() uint32      { return crc32.ChecksumIEEE([]byte(c.name)) }
func (c custom) String() string        { return "custom " + c.name }

func (custom) InferShape(in ...G.DimSizer) (tensor.Shape, error) {
	shape, _ := in[0].(tensor.Shape) // G.SizeOf has none
	return shape.Clone(), nil
}

func (c custom) Do(in ...G.Value) (G.Value, error) {
	if c.name == "failing" {
		return nil, errors.New("out of order")
	}
	defer G.ZeroValue(in[0])
	return G.CloneValue(in[0])
}

func (c custom) SymDiff(_ G.Nodes, _, grad *G.Node) (G.Nodes, error) {
	n, err := G.ApplyOp(custom{c.name + " gradient"}, grad)
	return G.Nodes{n}, err
}

// A graph with an operator of the user's runs, and says which operator is slow.
func TestUnknownOperatorsFallBack(t *testing.T) {
	with := func(name string) *Model {
		return newModel(t, func(g *G.ExprGraph, rows int, dt tensor.Dtype) Net {
			net := perceptron(g, rows, dt)
			net.Losses = crossEntropyOf(G.Must(G.ApplyOp(custom{name}, net.Outputs)), net.Inputs[1])
			return net
		}, 3)
	}
	plain, m := newModel(t, perceptron, 3), with("same")
	if plain.Notice() != "" || !strings.HasSuffix(m.Notice(), ": custom same") {
		t.Errorf("notices %q and %q, want none and one that names the operator", plain.Notice(), m.Notice())
	}
	feed(plain, 0)
	feed(m, 0)
	_, want := gradients(t, plain)
	_, got := gradients(t, m)
	compare(t, m, got, want, 1e-6)
	checkBinding(t, m)
	_, err := with("failing").Backward(func(int, []float32) {})
	if err == nil || !strings.Contains(err.Error(), "custom failing") || !strings.Contains(err.Error(), "out of order") {
		t.Errorf("Backward = %v, want an error that names the operator and the cause", err)
	}
}

func constant(g *G.ExprGraph, name string, data any, shape ...int) *G.Node {
	v := tensor.New(tensor.WithShape(shape...), tensor.WithBacking(data))
	return G.NewTensor(g, v.Dtype(), len(shape), G.WithValue(v), G.WithName(name))
}
