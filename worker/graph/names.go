package graph

import (
	"fmt"
	"slices"

	G "gorgonia.org/gorgonia"
)

// name gives each leaf node that a pass needs a unique name, which is the same in every call of the user's build
// function. An unnamed node is named after its position: input_0, param_3, state_0, node_1.
func (d *description) name() {
	listed := slices.Concat(d.Inputs, d.Params, d.States)
	taken := make(map[string]bool)
	for _, n := range slices.Concat(listed, d.variables) {
		taken[givenName(n)] = true
	}
	// Checkpoints of earlier versions, which accepted one unnamed node, have it under what Node.Name returns.
	nameless := slices.DeleteFunc(slices.Clone(listed), func(n *G.Node) bool { return givenName(n) != "" })
	keep := len(nameless) == 1 && !slices.Contains(d.Inputs, nameless[0])

	used := make(map[string]bool)
	rename := func(n *G.Node, generated string) {
		name := givenName(n)
		if name == "" {
			d.unnamed++
			if keep && n == nameless[0] {
				generated = n.Name()
			}
		} else {
			generated = name
			if !used[name] {
				used[name] = true
				return
			}
		}
		name = generated
		for k := 2; taken[name]; k++ {
			name = fmt.Sprintf("%s_%d", generated, k)
		}
		taken[name] = true
		G.WithName(name)(n)
	}
	for _, list := range []struct {
		kind  string
		nodes G.Nodes
	}{{"param", d.Params}, {"state", d.States}, {"input", d.Inputs}} {
		for i, n := range list.nodes {
			rename(n, fmt.Sprintf("%s_%d", list.kind, i))
		}
	}
	for i, n := range d.variables {
		rename(n, fmt.Sprintf("node_%d", i))
	}
}

// mergedError reports that gorgonia has merged two unnamed nodes. gorgonia identifies a leaf by type, shape and
// name, so this may happen only for some numbers of rows.
type mergedError string

func (e mergedError) Error() string { return string(e) + ": give them names with G.WithName" }
