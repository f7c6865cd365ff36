package graph

import (
	"slices"

	G "gorgonia.org/gorgonia"
)

// freezing describes what build does, with frozen parameters among the states, and no learning of frozen states.
func freezing(build func(*G.ExprGraph, int) (Net, error), frozen func(name string) bool) func(*G.ExprGraph, int) (Net, error) {
	is := func(n *G.Node) bool { return n != nil && frozen(n.Name()) }
	return func(g *G.ExprGraph, rows int) (Net, error) {
		net, err := build(g, rows)
		for _, n := range net.Params {
			if is(n) {
				net.States = append(slices.Clip(net.States), n)
			}
		}
		net.Params = slices.DeleteFunc(slices.Clone(net.Params), is)
		net.Learn = slices.DeleteFunc(slices.Clone(net.Learn), func(l Learning) bool { return slices.ContainsFunc(l.States, is) })
		return net, err
	}
}
