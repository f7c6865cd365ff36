package graph

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

// named is a node of an exported model together with its name. The name of an input or output is empty if the
// user's program has given none.
type named struct {
	name string
	node *G.Node
}

func (net *Net) checkNamedOutputs(g *G.ExprGraph) error {
	for _, o := range net.outputs()[1:] {
		if o.node == nil || o.node.Graph() != g {
			return fmt.Errorf("Net.NamedOutputs[%q] is not a node of the graph that build was given", o.name)
		}
	}
	return nil
}

// outputs returns Outputs, and then NamedOutputs in the order of their names.
func (net *Net) outputs() []named {
	list := []named{{node: net.Outputs}}
	for _, name := range slices.Sorted(maps.Keys(net.NamedOutputs)) {
		if n := net.NamedOutputs[name]; n == net.Outputs && list[0].name == "" {
			list[0].name = name
		} else {
			list = append(list, named{name, n})
		}
	}
	return list
}

// results returns the nodes of all outputs.
func (net *Net) results() (nodes G.Nodes) {
	for _, o := range net.outputs() {
		nodes = append(nodes, o.node)
	}
	return nodes
}

// applied returns the operators that were added with Apply and that the given nodes depend on.
func applied(nodes G.Nodes) (list []op.Op) {
	for _, n := range ancestors(nodes...) {
		if a, ok := n.Op().(*opAdapter); ok {
			list = append(list, a.Op)
		}
	}
	return list
}

// builtOf returns the nn.Built for a network with the given inputs and outputs. Its Input and Output are the first
// of each.
func builtOf(inputs, outputs []nn.Port) nn.Built {
	built := nn.Built{Inputs: inputs, Outputs: outputs, Output: outputs[0].Value}
	if len(inputs) > 0 {
		built.Input = inputs[0].Value
	}
	return built
}
