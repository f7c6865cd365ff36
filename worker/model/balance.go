package model

import (
	"math"
	"math/bits"
	"slices"

	"github.com/gorun-ml/gorun/worker/op"
)

// load is what a segment costs. All is whole numbers, so that any processor makes the same choice.
type load struct {
	work   int64 // operations of the forward and the backward pass
	memory int64 // numbers of its weights, with their gradients and two moments
	border int64 // operations in whose time its input could be sent
}

const (
	// perNumber is how many operations of a product take as long as a number's way through memory.
	perNumber = 40
	// perSent is the same for a number's way to another rank, and its gradient's way back.
	perSent = 200
)

// loads prices the segments.
func (o outline) loads() []load {
	loads := make([]load, len(o.segments))
	for i, s := range o.segments {
		l := &loads[i]
		l.border = perSent * int64(s.crossing())
		for _, n := range s.ops {
			passes := int64(1) // and one for the gradient of each large operand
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

// work estimates the operations of an operator's forward pass.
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
		return size(n) * (6*inner(n, 2) + perNumber)
	}
	largest := size(n)
	for _, x := range n.in {
		if _, weight := o.weights[x]; !weight {
			largest = max(largest, size(x))
		}
	}
	return perNumber * largest
}

// balance divides segments into so many runs, at most as many as there are, and returns where each begins.
// It minimises the sum of the squares of each run's share of the work and of half its share of the memory.
// So the work is even, unless a little more evenness costs much memory. What a run sends counts as work.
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
	// least[to] is the cost of the first segments in the runs so far; begins[run][to] is where the last begins.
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

// share is part / whole in units of 2⁻²⁰, and at most 16.
func share(part, whole int64) int64 {
	whole = max(whole, 1)
	hi, lo := bits.Mul64(uint64(min(part, 16*whole)), 1<<20)
	q, _ := bits.Div64(hi, lo, uint64(whole))
	return int64(q)
}
