// Package autodiff implements reverse-mode automatic differentiation and schedules a training step. Nodes are
// ordered topologically, and each parameter's gradient is completed as early as possible.
//
// It works on any [Graph] that can differentiate its own operators, such as a network of nn layers or a gorgonia
// graph. The result is a list of nodes, which the caller compiles and runs.
package autodiff

import "slices"

// A Graph is a computation graph with nodes of type N. The zero N means no node.
type Graph[N comparable] interface {
	// Operands returns the inputs of n. A leaf has none.
	Operands(n N) []N
	// Differentiable reports which of n's operands can have a gradient.
	Differentiable(n N) []bool
	// Differentiate returns nodes for the gradients of n's operands, given the gradient of n.
	Differentiate(n, grad N) ([]N, error)
	// Add returns the sum of nodes that have the same shape.
	Add(terms []N) (N, error)
	// Sparse reports whether a gradient is in the sparse format of op.Sparse.
	Sparse(grad N) bool
	// Check returns an error if a leaf, which is a node without operands, has no value bound to it.
	Check(leaf N) error
	// Place describes a node for an error message.
	Place(n N) string
}

// A Schedule is an execution order for a graph. It lists nodes in topological order, interleaved with announcements
// that a gradient is complete.
type Schedule[N comparable] struct {
	Entries []Entry[N]
	Wanted  []N // the nodes whose values are read after a run
	graph   Graph[N]
	listed  map[N]bool
}

// An Entry computes Node or, if Announce is set, announces that Node is the complete gradient of parameter Param.
type Entry[N comparable] struct {
	Node     N
	Param    int
	Announce bool
}

// New returns an empty schedule for the nodes of g.
func New[N comparable](g Graph[N]) *Schedule[N] {
	return &Schedule[N]{graph: g, listed: make(map[N]bool)}
}

// Want marks n as an output, and schedules n and any of its dependencies that are not scheduled yet. It returns the
// index of n in Wanted.
func (s *Schedule[N]) Want(n N) (int, error) {
	s.Wanted = append(s.Wanted, n)
	return len(s.Wanted) - 1, s.list(n)
}

// WantAll calls Want for each node, in order.
func (s *Schedule[N]) WantAll(nodes ...N) error {
	for _, n := range nodes {
		if _, err := s.Want(n); err != nil {
			return err
		}
	}
	return nil
}

// announce schedules n, followed by an entry that signals that n is the complete gradient of parameter param.
func (s *Schedule[N]) announce(n N, param int) error {
	err := s.list(n)
	s.Entries = append(s.Entries, Entry[N]{n, param, true})
	return err
}

// Sparse returns the indices of the parameters with sparse gradients.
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

// Postorder returns root and its dependencies in topological order, with root last.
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
