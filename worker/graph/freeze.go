package graph

import (
	"slices"

	G "gorgonia.org/gorgonia"
)

// freeze moves frozen parameters to the states, and disables the updates of frozen states.
func (net *Net) freeze(frozen func(name string) bool) {
	is := func(n *G.Node) bool { return frozen(n.Name()) }
	for _, n := range net.Params {
		if is(n) {
			net.States = append(net.States, n)
		}
	}
	net.Params = slices.DeleteFunc(net.Params, is)
	net.Learn = slices.DeleteFunc(net.Learn, func(l Learning) bool { return slices.ContainsFunc(l.States, is) })
}
