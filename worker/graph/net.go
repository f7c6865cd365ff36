package graph

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// maskName is the name of the node that holds each row's loss weight (see Mask). The backward pass starts from it.
const maskName = "gorun mask"

// Input creates a float32 input node with shape rows × size.
func Input(g *G.ExprGraph, name string, rows, size int) *G.Node {
	return G.NewMatrix(g, tensor.Float32, G.WithName(name), G.WithShape(rows, size))
}

// Param creates a trainable float32 parameter with the given shape.
func Param(g *G.ExprGraph, name string, init G.InitWFn, shape ...int) *G.Node {
	return G.NewTensor(g, tensor.Float32, len(shape), G.WithName(name), G.WithShape(shape...), G.WithInit(init))
}

// Mask returns the node that holds each row's weight: 1 for a sample and 0 for padding. Only operators that combine
// rows need it.
func Mask(g *G.ExprGraph, rows int) *G.Node {
	return G.NewVector(g, tensor.Float32, G.WithName(maskName), G.WithShape(rows))
}

// describe calls build and validates the Net that it returns.
func describe(build func(*G.ExprGraph, int) (Net, error), g *G.ExprGraph, rows int) (net Net, err error) {
	if net, err = callBuild(build, g, rows); err != nil {
		return net, err
	}
	if err := net.checkComplete(); err != nil {
		return net, err
	}
	if err := net.checkNodes(g); err != nil {
		return net, err
	}
	if err := net.checkNamedOutputs(g); err != nil {
		return net, err
	}
	return net, net.checkRows(rows)
}

// needed returns the nodes whose values training and prediction read.
func (net *Net) needed() G.Nodes {
	needed := G.Nodes{net.Losses, net.Outputs}
	for _, l := range net.Learn {
		needed = append(needed, l.From)
	}
	return needed
}

// checkComplete returns an error if net lacks losses, outputs, inputs or parameters, or has a nil node or an
// incomplete Learn entry.
func (net *Net) checkComplete() error {
	switch {
	case net.Losses == nil:
		return errors.New("Net.Losses is nil: it must be a vector with one loss per row, or their mean")
	case net.Outputs == nil:
		return errors.New("Net.Outputs is nil: it must be rows × k")
	case len(net.Inputs) == 0:
		return errors.New("Net.Inputs is empty: list the nodes that a batch fills")
	case len(net.Params) == 0:
		return errors.New("Net.Params is empty: list the nodes that are trained")
	case slices.Contains(slices.Concat(net.Inputs, net.Params, net.States), nil):
		return errors.New("Net.Inputs, Net.Params or Net.States has a nil node")
	}
	for _, l := range net.Learn {
		if l.From == nil || l.Update == nil {
			return errors.New("Net.Learn has an entry without From or Update")
		}
		for _, state := range l.States {
			if !slices.Contains(net.States, state) {
				return fmt.Errorf("%s is updated by Net.Learn, but is not in Net.States", state.Name())
			}
		}
	}
	return nil
}

// checkNodes checks the graph, type and kind of each node that net lists.
func (net *Net) checkNodes(g *G.ExprGraph) error {
	seen := make(map[*G.Node]string)
	for _, field := range []struct {
		name  string
		nodes G.Nodes
		list  bool
	}{
		{"Inputs", net.Inputs, true},
		{"Params", net.Params, true},
		{"States", net.States, true},
		{"Losses", G.Nodes{net.Losses}, false},
		{"Outputs", G.Nodes{net.Outputs}, false},
	} {
		for i, n := range field.nodes {
			place := "Net." + field.name
			if field.list {
				place += fmt.Sprintf("[%d]", i)
			}
			label := cmp.Or(givenName(n), place)
			switch {
			case n.Graph() != g:
				return fmt.Errorf("%s is not in the graph that build was given: create all nodes inside build, "+
					"which is called for each batch size, %s", label, orOwnLoop)
			case n.Dtype() != tensor.Float32 && !(field.name == "Inputs" && isInteger(n)):
				return fmt.Errorf("%s is %v, and graph.New computes in float32: create the nodes with tensor.Float32, %s",
					label, n.Dtype(), orOwnLoop)
			case n.Shape().TotalSize() < 1:
				return fmt.Errorf("%s has shape %v: every dimension must be at least 1", label, n.Shape())
			case !field.list:
				continue
			case !n.IsVar():
				return fmt.Errorf("%s is computed: inputs, parameters and states must be leaf nodes", label)
			case seen[n] != "" && givenName(n) == "":
				return mergedError(fmt.Sprintf("gorgonia merges %s and %s into one node, "+
					"because they have the same shape and no names", seen[n], place))
			case seen[n] != "":
				return fmt.Errorf("two inputs, parameters or states are named %s: gorgonia merges them into one node", label)
			}
			seen[n] = place
		}
	}
	return nil
}

// checkRows checks that every input has rows as its first dimension, and that Losses is a scalar or has one value
// per row.
func (net *Net) checkRows(rows int) error {
	for i, n := range net.Inputs {
		if s := n.Shape(); len(s) == 0 || s[0] != rows {
			return fmt.Errorf("input %s has shape %v: its first dimension must be build's argument rows, not a fixed batch size",
				cmp.Or(givenName(n), strconv.Itoa(i)), s)
		}
	}
	if size := net.Losses.Shape().TotalSize(); size != rows && size != 1 {
		return errors.New("Net.Losses has several losses per row: want one per row, or a scalar; reduce it with G.Sum or G.Mean")
	}
	return nil
}

func callBuild(build func(*G.ExprGraph, int) (Net, error), g *G.ExprGraph, rows int) (net Net, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("build: %v", p)
		}
	}()
	return build(g, rows)
}

// dense returns a tensor backed by data, without copying it.
func dense(shape tensor.Shape, data []float32) *tensor.Dense {
	return tensor.New(tensor.WithShape(shape.Clone()...), tensor.WithBacking(data))
}

// floats returns the elements of v in row-major order. The result aliases v if v is already stored that way.
func floats(v G.Value) ([]float32, error) {
	switch v := v.(type) {
	case *G.F32:
		return []float32{float32(*v)}, nil
	case *tensor.Dense:
		if v.Dtype() != tensor.Float32 {
			return nil, fmt.Errorf("is %v, want float32", v.Dtype())
		}
		if v.RequiresIterator() || !v.DataOrder().IsRowMajor() {
			v = v.Materialize().(*tensor.Dense)
		}
		if one, ok := v.Data().(float32); ok {
			return []float32{one}, nil
		}
		return v.Data().([]float32), nil
	default:
		return nil, fmt.Errorf("is a %T, want float32 values", v)
	}
}
