package graph

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/worker/nn"
	G "gorgonia.org/gorgonia"
)

// named is a node of an exported model. The name of an input or output is empty if the program has given none.
type named struct {
	name string
	node *G.Node
}

// outputs returns Outputs, and then NamedOutputs in the order of their names.
func (d *description) outputs() ([]named, error) {
	list := []named{{node: d.Outputs}}
	for _, name := range slices.Sorted(maps.Keys(d.NamedOutputs)) {
		switch n := d.NamedOutputs[name]; {
		case name == "":
			return nil, errors.New("Net.NamedOutputs has an empty name")
		case n == nil || n.Graph() != d.graph:
			return nil, fmt.Errorf("Net.NamedOutputs[%q] is not a node of the graph that build was given", name)
		case n == d.Outputs && list[0].name == "":
			list[0].name = name
		default:
			list = append(list, named{name, n})
		}
	}
	return list, nil
}

// builtOf returns the description of a network with these inputs and outputs.
func builtOf(inputs, outputs []nn.Port) nn.Built {
	built := nn.Built{Inputs: inputs, Outputs: outputs, Output: outputs[0].Value}
	if len(inputs) > 0 {
		built.Input = inputs[0].Value
	}
	return built
}
