package model

import (
	"math"
	"math/bits"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
)

// load is the estimated cost of one segment of a network, used to balance pipeline stages. It uses only integers,
// so that every CPU computes the same partition.
type load struct {
	work   int64 // operations in the forward and backward passes
	memory int64 // elements in its weights, their gradients and two optimizer moments
	border int64 // cost of sending its input, in equivalent operations
}

const (
	// perElement is the cost of moving one element through memory. Its unit is one arithmetic operation of a matrix
	// multiplication.
	perElement = 40
	// perSent is the cost of sending one element to another rank and receiving its gradient, in matrix
	// multiplication operations.
	perSent = 200
)

// loads estimates the compute, memory and communication cost of each of the network's segments.
func (o outline) loads() []load {
	loads := make([]load, len(o.segments))
	for i, s := range o.segments {
		l := &loads[i]
		l.border = perSent * int64(s.crossing())
		for _, n := range s.ops {
			passes := int64(1) // the forward pass, plus one pass for the gradient of each large operand
			for _, x := range n.in[:min(len(n.in), 2)] {
				if o.trained[x] {
					passes++
				}
			}
			l.work += passes * o.work(n)
			for _, x := range n.in {
				if trained, ok := o.weights[x]; trained {
					l.memory += 4 * int64(x.shape.Size())
				} else if ok {
					l.memory += int64(x.shape.Size())
				}
			}
		}
	}
	return loads
}

// work estimates the number of operations in an operator's forward pass.
func (o outline) work(n *node) int64 {
	size := func(n *node) int64 { return int64(n.shape.Size()) }
	inner := func(x *node, fromEnd int) int64 { return int64(x.shape[len(x.shape)-fromEnd]) }
	switch with := n.op.(type) {
	case op.Alias:
		return 0
	case op.Linear:
		return 2 * size(n) * inner(n.in[0], 1)
	case op.Product:
		if with.TransA {
			return 2 * size(n) * inner(n.in[0], 2)
		}
		return 2 * size(n) * inner(n.in[0], 1)
	case op.Conv2D:
		return 2 * size(n) * int64(n.in[1].shape[1:].Size())
	case op.ConvTranspose2D:
		return 2 * size(n.in[0]) * int64(n.in[1].shape[1:].Size())
	case op.Attention:
		return size(n) * (6*inner(n, 2) + perElement)
	}
	largest := size(n)
	for _, x := range n.in {
		if _, weight := o.weights[x]; !weight {
			largest = max(largest, size(x))
		}
	}
	return perElement * largest
}

// balance partitions a network's segments, whose costs are loads, into the given number of contiguous runs
// (pipeline chunks). It returns the index at which each run starts. It requires runs <= len(loads).
//
// It minimizes the sum over all runs of w² + (m/2)², where w and m are the run's fractions of the total work and
// memory. Work is therefore balanced, unless a small improvement would cost a lot of memory. Communication counts
// as work.
func balance(loads []load, runs int) (starts []int) {
	n := len(loads)
	before := make([]load, n+1)
	for i, l := range loads {
		before[i+1] = load{work: before[i].work + l.work, memory: before[i].memory + l.memory}
	}
	cost := func(from, to int) int64 {
		work := before[to].work - before[from].work + loads[from].border
		if to < n {
			work += loads[to].border
		}
		w, m := share(work, before[n].work), share(before[to].memory-before[from].memory, before[n].memory)/2
		return w*w + m*m
	}
	// Dynamic programming, adding one run at a time. least[i] is the lowest cost of dividing the first i segments
	// among the runs added so far. begins[r][i] is the start of run r in the best such division that ends with run
	// r.
	least, begins := slices.Repeat([]int64{math.MaxInt64}, n+1), make([][]int, runs)
	least[0] = 0
	for run := range runs {
		next := slices.Repeat([]int64{math.MaxInt64}, n+1)
		begins[run] = make([]int, n+1)
		for to := run + 1; to <= n; to++ {
			for from := run; from < to; from++ {
				if least[from] == math.MaxInt64 {
					continue
				}
				if c := least[from] + cost(from, to); c < next[to] {
					next[to], begins[run][to] = c, from
				}
			}
		}
		least = next
	}
	starts = make([]int, runs)
	for run, to := runs-1, n; run >= 0; run-- {
		to = begins[run][to]
		starts[run] = to
	}
	return starts
}

// share returns part / whole in units of 2⁻²⁰. The ratio is capped at 16.
func share(part, whole int64) int64 {
	whole = max(whole, 1)
	hi, lo := bits.Mul64(uint64(min(part, 16*whole)), 1<<20)
	q, _ := bits.Div64(hi, lo, uint64(whole))
	return int64(q)
}
