package graph

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
	G "gorgonia.org/gorgonia"
	"gorgonia.org/tensor"
)

// A scalar loss, or cost, is split into terms, each a scalar coefficient times the total of a tensor:
//
//	cost = Σ coefficient · total(body)
//
// If the rows of a batch are repeated n times, a term grows by n to some power: 0 for a mean or a penalty, 1 for
// a sum, -1 for a penalty that is divided by the batch size. Training minimizes the mean of the rows' losses over
// a global batch of B samples. That equals the cost for that batch if a graph of R rows gives row i
//
//	R · (B/R)^power · coefficient · total(row i of body)    for each term that depends on the inputs
//	    (B/R)^power · coefficient · total(body)             for each penalty

// summand is one term of a scalar loss: a coefficient times the sum of a tensor's elements.
type summand struct {
	body    G.Nodes // one node, or the two operands of a dot product
	penalty bool    // the term doesn't depend on the inputs, like an L2 penalty
	scale   float64
	factors []factor

	// Set by splitCost:
	summed *G.Node   // the tensor whose elements are summed
	power  int       // the exponent of the batch size
	weight []float32 // the part of the coefficient that scaleTerms computes
}

// factor is a scalar node by which a term of a scalar loss is multiplied or divided.
type factor struct {
	node   *G.Node
	divide bool
}

// termPlan holds what was measured for one term of a scalar loss: its number of consecutive elements per batch row,
// and the exponent with which it grows with the batch size.
type termPlan struct {
	stride stride
	power  int
}

// termsOf splits a scalar loss into a sum of terms, by following the linear operators that it is computed with.
func (d *description) termsOf(cost *G.Node) (terms []summand) {
	varies := make(map[*G.Node]bool) // whether a node depends on the inputs
	sums := make(map[*G.Node]bool)   // whether a node is a linear function of a sum
	for _, n := range ancestors(cost) {
		varies[n] = slices.Contains(d.Inputs, n) || givenName(n) == maskName
		for _, child := range childrenOf(n) {
			varies[n] = varies[n] || varies[child] && typeOf(n) != "sizeOp"
		}
		parts := linearParts(n, varies)
		sums[n] = isSum(n) || slices.ContainsFunc(parts, func(t summand) bool { return len(t.body) > 1 || sums[t.body[0]] })
	}
	var split func(t summand)
	split = func(t summand) {
		n := t.body[0]
		parts := linearParts(n, varies)
		if len(t.body) > 1 || parts == nil || !sums[n] && n.Shape().TotalSize() > 1 {
			t.penalty = !slices.ContainsFunc(t.body, func(n *G.Node) bool { return varies[n] })
			terms = append(terms, t)
			return
		}
		for _, part := range parts {
			split(summand{body: part.body, scale: t.scale * part.scale, factors: slices.Concat(t.factors, part.factors)})
		}
	}
	split(summand{body: G.Nodes{cost}, scale: 1})
	return terms
}

func isSum(n *G.Node) bool {
	if a, ok := n.Op().(*opAdapter); ok {
		_, ok = a.Op.(op.Sum)
		return ok
	}
	return typeOf(n) == "sumOp"
}

// linearParts rewrites sum(n) as a linear combination of the sums of n's operands. For example, sum(a - b) becomes
// sum(a) - sum(b). It returns nil if that is not possible.
func linearParts(n *G.Node, varies map[*G.Node]bool) []summand {
	children := childrenOf(n)
	part := func(i int, scale float64, factors ...factor) summand {
		return summand{body: children[i : i+1], scale: scale, factors: factors}
	}
	size := func(i int) int { return children[i].Shape().TotalSize() }
	fixedScalar := func(i int) bool { return size(i) == 1 && !varies[children[i]] }
	kind := cmp.Or(functionOf(n), typeOf(n))
	if a, ok := n.Op().(*opAdapter); ok {
		switch o := a.Op.(type) {
		case op.Sum, op.Reshape:
			return []summand{part(0, 1)}
		case op.Scale:
			return []summand{part(0, float64(o.By))}
		}
	}
	switch {
	case kind == "sumOp", kind == "reshapeOp", kind == "transposeOp":
		return []summand{part(0, 1)}
	case kind == "neg":
		return []summand{part(0, -1)}
	case kind == "+" && size(0) == size(1):
		return []summand{part(0, 1), part(1, 1)}
	case kind == "-" && size(0) == size(1):
		return []summand{part(0, 1), part(1, -1)}
	case kind == "*" && fixedScalar(0) && !fixedScalar(1):
		return []summand{part(1, 1, factor{node: children[0]})}
	case kind == "*" && fixedScalar(1):
		return []summand{part(0, 1, factor{node: children[1]})}
	case kind == "/" && fixedScalar(1):
		return []summand{part(0, 1, factor{node: children[1], divide: true})}
	case kind == "linAlgBinOp" && n.Shape().TotalSize() == 1:
		return []summand{{body: children, scale: 1}}
	case kind == "concatOp":
		var parts []summand
		for i := range children {
			parts = append(parts, part(i, 1))
		}
		return parts
	}
	return nil
}

// splitCost converts a scalar loss into one loss per row, and stores that in d.Losses. plans describes each term of
// the loss, and is nil until source.analyze has measured them.
func (d *description) splitCost(plans []termPlan) error {
	if plans != nil && len(plans) != len(d.terms) {
		return errUnrolled("Sum or Mean")
	}
	if d.cost == nil {
		return nil
	}
	var c chain
	var losses *G.Node
	for i := range d.terms {
		t := &d.terms[i]
		t.summed = t.body[0]
		size := t.summed.Shape().TotalSize()
		if len(t.body) > 1 {
			t.summed = c.apply(op.Mul{}, c.reshape(t.body[0], size), c.reshape(t.body[1], size))
		}
		if !t.penalty && size%d.rows != 0 {
			return errNotOverRows(t.body[0])
		}
		inner := size / d.rows
		if plans != nil {
			inner, t.power = int(plans[i].stride), plans[i].power
		}
		var share *G.Node
		if t.penalty {
			share = c.broadcast(c.apply(op.Sum{Keep: true}, c.reshape(t.summed, size)), d.rows)
		} else {
			share = c.apply(op.Sum{Axes: op.DimsOf(0, 2)}, c.reshape(t.summed, size/d.rows/inner, d.rows, inner))
		}
		t.weight = make([]float32, 1)
		coefficient := G.NewVector(d.graph, tensor.Float32, G.WithShape(1), G.WithName(fmt.Sprintf("gorun term %d", i)))
		if err := d.let(coefficient, t.weight); err != nil {
			return err
		}
		for _, f := range t.factors {
			by := op.Pairwise{F: "*"}
			if f.divide {
				by.F = "/"
			}
			coefficient = c.apply(by, coefficient, c.reshape(f.node, 1))
		}
		share = c.apply(op.Pairwise{F: "*"}, share, coefficient)
		if i > 0 {
			share = c.apply(op.Add{}, losses, share)
		}
		losses = share
	}
	d.Losses = losses
	d.scaleTerms(float64(d.rows))
	return c.err
}

// scaleTerms sets the coefficients of a scalar loss's terms for a global batch of the given size.
func (d *description) scaleTerms(samples float64) {
	rows := float64(d.rows)
	for _, t := range d.terms {
		weight := t.scale * math.Pow(samples/rows, float64(t.power))
		if !t.penalty {
			weight *= rows
		}
		t.weight[0] = float32(weight)
	}
}

// meanLoss returns the mean loss of the rows that are not padding, or 0 if there are none.
func (d *description) meanLoss(losses []float32) float32 {
	var mean float64
	samples := d.samples()
	for i, weight := range d.memory[d.mask] {
		if weight != 0 {
			mean += float64(weight) * float64(losses[i]) / samples
		}
	}
	return float32(mean)
}

// errNotOverRows returns the error for a term of a scalar loss that can't be split by row, because the node that it
// sums has no batch dimension.
func errNotOverRows(body *G.Node) error {
	return fmt.Errorf("Net.Losses can't be split into the losses of rows, because %s is applied to the whole batch: "+
		"return a mean or a sum over the rows, %s", callOf(body), orOwnLoop)
}
