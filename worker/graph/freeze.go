package graph

import (
	"slices"

	G "gorgonia.org/gorgonia"
)

// freeze moves a parameter from net.Params to net.States, where it gets no gradient, if frozen returns true for its
// name. It also removes the net.Learn rules that would update a frozen state.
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
