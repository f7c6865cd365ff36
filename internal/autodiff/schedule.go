// Package autodiff orders a training step: operands before what uses them, and the gradient of
// each parameter as early as it can be final.
//
// It differentiates whatever can say how its operators are differentiated: networks of layers,
// gorgonia's graphs. What it makes is a list of nodes, which somebody else computes.
package autodiff

import "slices"

// Graph is a network whose operators are nodes of type N. The zero N is no node.
type Graph[N comparable] interface {
	// Operands are what a node is computed from; a leaf has none.
	Operands(n N) []N
	// Differentiable says which of n's operands may have a gradient.
	Differentiable(n N) []bool
	// Differentiate describes the gradients of n's operands, where grad is that of n.
	Differentiate(n, grad N) ([]N, error)
	// Add is the sum of nodes of one shape.
	Add(terms []N) (N, error)
	// Sparse reports whether a gradient is rows of what op.Sparse says.
	Sparse(grad N) bool
	// Check says what keeps a leaf from having a value.
	Check(leaf N) error
	// Place names a node for an error.
	Place(n N) string
}

// Schedule is the order in which a graph is computed: nodes, operands first, and between them
// the moments at which gradients are final.
type Schedule[N comparable] struct {
	Entries []Entry[N]
	Wanted  []N // whose values are read after a run
	graph   Graph[N]
	listed  map[N]bool
}

// Entry computes a node, or announces that it is the gradient of a parameter.
type Entry[N comparable] struct {
	Node     N
	Param    int
	Announce bool
}

// New is an empty schedule for nodes of g.
func New[N comparable](g Graph[N]) *Schedule[N] {
	return &Schedule[N]{graph: g, listed: make(map[N]bool)}
}

// Want lists what n needs and is not listed yet. It returns n's place in Wanted.
func (s *Schedule[N]) Want(n N) (int, error) {
	s.Wanted = append(s.Wanted, n)
	return len(s.Wanted) - 1, s.list(n)
}

// WantAll is Want of each node, in order.
func (s *Schedule[N]) WantAll(nodes ...N) error {
	for _, n := range nodes {
		if _, err := s.Want(n); err != nil {
			return err
		}
	}
	return nil
}

// announce lists what n needs, and that n is final then.
func (s *Schedule[N]) announce(n N, param int) error {
	err := s.list(n)
	s.Entries = append(s.Entries, Entry[N]{n, param, true})
	return err
}

// Sparse are the parameters whose gradients are.
func (s *Schedule[N]) Sparse() (params []int) {
	for _, e := range s.Entries {
		if e.Announce && s.graph.Sparse(e.Node) {
			params = append(params, e.Param)
		}
	}
	return params
}

func (s *Schedule[N]) list(n N) error {
	if s.listed[n] {
		return nil
	}
	s.listed[n] = true
	operands := s.graph.Operands(n)
	for _, o := range operands {
		if err := s.list(o); err != nil {
			return err
		}
	}
	if len(operands) == 0 {
		if err := s.graph.Check(n); err != nil {
			return err
		}
	}
	s.Entries = append(s.Entries, Entry[N]{Node: n})
	return nil
}

// Postorder lists what root depends on, operands first, root last.
func Postorder[N comparable](g Graph[N], root N) []N {
	var sorted []N
	seen := make(map[N]bool)
	var visit func(n N)
	visit = func(n N) {
		if seen[n] {
			return
		}
		seen[n] = true
		for _, o := range g.Operands(n) {
			visit(o)
		}
		sorted = append(sorted, n)
	}
	visit(root)
	return slices.Clip(sorted)
}
