package scaling

import (
	"cmp"
	"fmt"
	"slices"
)

// goodEfficiency is the scaling efficiency at or above which the report names no bottleneck.
const goodEfficiency = 0.9

// A suspect is a phase of a training step, such as communication, that may limit scaling, with the explanation to
// print if it does.
type suspect struct {
	part        func(Split) float64
	name, cause string
}

// bottleneck returns a sentence that explains what limits throughput at the largest measured job size, with the
// fastest all-reduce algorithm.
//
// With perfect scaling, each phase of a step would cost the same rank time per sample as at the baseline. The
// bottleneck is the phase whose cost has grown most.
func (r Report) bottleneck() string {
	base, p := r.Points[0], r.atLargest()[0]
	share := func(ms float64) string { return percent(ms / p.Step.total()) }
	switch {
	case p.Ranks == base.Ranks:
		return fmt.Sprintf("A single size cannot show a bottleneck: at %v, communication takes %s of a step and waiting %s.",
			p.variant(), share(p.Step.Comm), share(p.Step.Wait))
	case p.Efficiency >= goodEfficiency:
		return fmt.Sprintf("There is no bottleneck up to %v: efficiency is %s.", p.variant(), percent(p.Efficiency))
	}
	cost := func(p Point, s suspect) float64 { return s.part(p.Step) * float64(p.Ranks) / p.samples }
	suspects := r.suspects(p)
	worst := slices.MaxFunc(suspects, func(a, b suspect) int {
		return cmp.Compare(cost(p, a)-cost(base, a), cost(p, b)-cost(base, b))
	})
	// Sharing cores slows down every phase, so blame the CPU unless the network costs even more.
	pool := tightest(p.setups)
	limit := pool.share(r.Threads) / tightest(base.setups).share(r.Threads)
	network := p.Hosts > 1 && worst.name == suspects[0].name && p.Efficiency/limit < limit
	if limit < 1 && !network {
		return fmt.Sprintf("The bottleneck at %v is the CPU: with %s, efficiency can't be much above %s.",
			p.variant(), pool.describe(r.Threads), percent(limit))
	}
	return fmt.Sprintf("The bottleneck at %v is %s, which takes %s of a step: %s.",
		p.variant(), worst.name, share(worst.part(p.Step)), worst.cause)
}

// suspects returns the step phases that could be the bottleneck at point p, with communication first.
func (r Report) suspects(p Point) []suspect {
	communication := "try a larger batch per rank"
	if p.Hosts > 1 {
		communication += ", or a faster network"
	}
	compute := "ranks slow each other down, for example by sharing memory bandwidth"
	if r.Scaling == strong {
		compute = "each rank's share of the batch is too small to be efficient, so try a larger batch"
	}
	return []suspect{
		{func(s Split) float64 { return s.Comm }, "communication", communication},
		{func(s Split) float64 { return s.Wait }, "waiting for the slowest rank", "look for uneven work or a slow host"},
		{func(s Split) float64 { return s.Compute }, "computation", compute},
		{func(s Split) float64 { return s.Optimizer }, "the optimizer", "each rank updates all parameters; try a larger batch"},
		{func(s Split) float64 { return s.Input }, "reading input", "try faster storage, or less preprocessing"},
		{func(s Split) float64 { return s.Other }, "the program's own code between steps", "more ranks do not make it faster"},
	}
}
