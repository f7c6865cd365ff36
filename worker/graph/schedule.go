package graph

import (
	"cmp"
	"fmt"

	"github.com/gorun-ml/gorun/worker/internal/autodiff"
	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
)

// schedule is the order in which a graph is computed. gorgonia.Grad could also differentiate the graph, but its
// nodes can only run in ID order, which would delay all gradients until the end.
type schedule = autodiff.Schedule[*G.Node]

func newSchedule() *schedule { return autodiff.New(nodes{}) }

// nodes adapts gorgonia's graphs to package autodiff.
type nodes struct{}

func (nodes) Operands(n *G.Node) []*G.Node { return childrenOf(n) }

func (nodes) Differentiable(n *G.Node) []bool { return differentiable(n) }

func (nodes) Differentiate(n, grad *G.Node) (grads []*G.Node, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("differentiate %s: %v", place(n), p)
		}
	}()
	if grads, err = differentiate(n, grad); err != nil {
		return nil, fmt.Errorf("differentiate %s: %w", place(n), err)
	}
	return grads, nil
}

func (nodes) Add(terms []*G.Node) (*G.Node, error) { return G.ReduceAdd(terms) }

func (nodes) Sparse(grad *G.Node) bool {
	a, ok := grad.Op().(*opAdapter)
	if !ok {
		return false
	}
	_, ok = a.Op.(op.Sparse)
	return ok
}

func (nodes) Check(leaf *G.Node) error {
	if leaf.Value() == nil {
		return fmt.Errorf("%s has no value: list it in Net.Inputs or Net.Params, or bind one to it",
			cmp.Or(givenName(leaf), "a node without a name"))
	}
	return nil
}

func (nodes) Place(n *G.Node) string { return place(n) }

// place describes a node for an error message, by its operator and the shapes of its operands.
func place(n *G.Node) string {
	children := childrenOf(n)
	if len(children) == 0 {
		return n.Name()
	}
	s := fmt.Sprintf("operator %v (node %d) on", n.Op(), n.ID())
	for _, c := range children {
		s += fmt.Sprintf(" %v", c.Shape())
	}
	return s
}
