package autodiff

import (
	"errors"
	"fmt"
	"slices"
)

// Backward appends the backward pass to the schedule. It differentiates losses in reverse mode, starting with seed
// as their gradient. Each parameter's gradient is computed as early as possible, and is followed by an Entry that
// announces its completion. Nodes that no parameter's gradient needs, such as the gradient of the input, are not
// scheduled. Backward returns the parameter indices in the order in which their gradients complete.
//
//	forward:   x ── linear w1 ── relu ── linear w2 ── losses
//	backward:  dw1 ◄────── drelu ◄─── dw2 ◄────────── seed
//	             └ hook                 └ hook, while the rest still runs
func (s *Schedule[N]) Backward(losses, seed N, params []N) (order []int, err error) {
	g := s.graph
	wanted := make(map[N]int)
	for i, n := range params {
		wanted[n] = i
	}
	sorted := Postorder(g, losses)
	active := s.influenced(sorted, wanted)
	pending := make(map[N]int) // uses whose contribution to the gradient is still missing
	reached := map[N]bool{losses: true}
	var none N
	for _, n := range slices.Backward(sorted) {
		if !reached[n] { // for example, a target that is computed but not differentiable
			continue
		}
		for _, o := range s.differentiable(n, active) {
			if o != none {
				pending[o]++
				reached[o] = true
			}
		}
	}
	for _, n := range params {
		if pending[n] == 0 && n != losses {
			return nil, fmt.Errorf("parameter %s does not influence the losses", g.Place(n))
		}
	}
	terms := map[N][]N{losses: {seed}}
	for _, n := range slices.Backward(sorted) {
		if !active[n] || len(terms[n]) == 0 || len(g.Operands(n)) == 0 {
			continue
		}
		grad, err := s.sum(terms[n])
		if err == nil && g.Sparse(grad) {
			err = errors.New("it is sparse, and only the gradient of a parameter can be sparse")
		}
		if err != nil {
			return nil, fmt.Errorf("gradient of %s: %w", g.Place(n), err)
		}
		delete(terms, n)
		grads, err := g.Differentiate(n, grad)
		if err != nil {
			return nil, err
		}
		for j, o := range s.differentiable(n, active) {
			if o == none {
				continue
			}
			if grads[j] == none {
				return nil, fmt.Errorf("%s: no gradient for operand %d", g.Place(n), j)
			}
			terms[o] = append(terms[o], grads[j])
			pending[o]--
			param, ok := wanted[o]
			if !ok || pending[o] > 0 {
				continue
			}
			final, err := s.sum(terms[o])
			if err != nil {
				return nil, fmt.Errorf("gradient of %s: %w", g.Place(o), err)
			}
			if err := s.announce(final, param); err != nil {
				return nil, err
			}
			order = append(order, param)
		}
	}
	if len(order) != len(params) {
		return nil, fmt.Errorf("only %d of %d parameters get a gradient", len(order), len(params))
	}
	return order, nil
}

// influenced returns the nodes that need a gradient: the parameters, which are the keys of wanted, and every node
// that depends on one through differentiable operands.
func (s *Schedule[N]) influenced(sorted []N, wanted map[N]int) map[N]bool {
	var none N
	active := make(map[N]bool)
	for _, n := range sorted {
		if _, ok := wanted[n]; ok {
			active[n] = true
			continue
		}
		for _, o := range s.differentiable(n, active) {
			if o != none {
				active[n] = true
			}
		}
	}
	return active
}

// differentiable returns n's operands, with the zero node in place of each operand that gets no gradient.
func (s *Schedule[N]) differentiable(n N, active map[N]bool) []N {
	var none N
	operands := slices.Clone(s.graph.Operands(n))
	if len(operands) == 0 {
		return nil
	}
	wrt := s.graph.Differentiable(n)
	for i, o := range operands {
		if i >= len(wrt) || !wrt[i] || !active[o] {
			operands[i] = none
		}
	}
	return operands
}

func (s *Schedule[N]) sum(terms []N) (N, error) {
	if len(terms) == 1 {
		return terms[0], nil
	}
	if slices.ContainsFunc(terms, s.graph.Sparse) {
		var none N
		return none, errors.New("it is used more than once, so its gradient can't be sparse")
	}
	return s.graph.Add(terms)
}
