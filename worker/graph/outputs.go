package graph

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gorun-ml/gorun/worker/nn"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// output is a result of an exported model. Its name is empty if the program has given none.
type output struct {
	name string
	node *G.Node
}

// outputs returns Outputs, and then NamedOutputs in the order of their names.
func (d *description) outputs() ([]output, error) {
	list := []output{{node: d.Outputs}}
	for _, name := range slices.Sorted(maps.Keys(d.NamedOutputs)) {
		switch n := d.NamedOutputs[name]; {
		case name == "":
			return nil, errors.New("Net.NamedOutputs has an empty name")
		case n == nil || n.Graph() != d.graph:
			return nil, fmt.Errorf("Net.NamedOutputs[%q] is not a node of the graph that build was given", name)
		case n == d.Outputs && list[0].name == "":
			list[0].name = name
		default:
			list = append(list, output{name, n})
		}
	}
	return list, nil
}

// lowerOutputs returns the program that computes the outputs.
func lowerOutputs(outputs []output, memory map[*G.Node][]float32) (*lowering, error) {
	l := newSchedule()
	for _, o := range outputs {
		if err := refuse(ancestors(o.node)); err != nil {
			return nil, err
		}
		if _, err := l.Want(o.node); err != nil {
			return nil, err
		}
	}
	return lower(l, memory)
}

// builtOf returns the description of a network with these inputs and outputs.
func builtOf(inputs, outputs []nn.Port) nn.Built {
	built := nn.Built{Inputs: inputs, Outputs: outputs, Output: outputs[0].Value}
	if len(inputs) > 0 {
		built.Input = inputs[0].Value
	}
	return built
}

// isInteger reports whether n has an integer type.
func isInteger(n *G.Node) bool { return n.Dtype() != tensor.Float32 && n.Dtype() != tensor.Float64 }
