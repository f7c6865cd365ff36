package topology

import "math/bits"

// circulant is the reduce-scatter and all-gather of the circulant all-reduce. It takes ⌈log₂ n⌉ rounds per phase
// for any number of ranks n. It moves the minimum amount of data, (n−1)/n per phase (Träff, Optimal, Non-pipelined
// Reduce-scatter and Allreduce Algorithms, arXiv 2410.14234, 2024).
//
// The data is divided into n blocks. Each round of the reduce-scatter halves the number of blocks, s, for which a
// rank still holds partial sums. With h = ⌈s/2⌉, rank p sends blocks p+h … p+s−1 to rank p+h, and receives blocks p
// … p+s−h−1 from rank p−h.
//
//	n = 5, rank 0:   partial sums of 0 1 2 3 4
//	s = 5, h = 3     send [3 4] to 3, reduce [0 1] from 2
//	s = 3, h = 2     send [2]   to 2, reduce [0]   from 3
//	s = 2, h = 1     send [1]   to 1, reduce [0]   from 4
//
// The all-gather runs the same rounds in reverse. A range of blocks that wraps around the end of the group takes
// two steps.
var circulant = phases{group.circulantReduceScatter, group.circulantAllGather}

// Circulant is an all-reduce that takes 2⌈log₂ n⌉ rounds for any n, and is bandwidth-optimal like [Ring].
func Circulant(w World, rank int) Plan { return circulant.allReduce(w, rank) }

// CirculantReduceScatter is the first phase of [Circulant]. It leaves rank r with the sum of chunk r.
func CirculantReduceScatter(w World, rank int) Plan {
	g := natural(w, rank)
	return single(w, rank, w.Size(), g.circulantReduceScatter(g.own()))
}

// CirculantAllGather is the second phase of [Circulant]. It leaves every rank with all chunks.
func CirculantAllGather(w World, rank int) Plan {
	g := natural(w, rank)
	return single(w, rank, w.Size(), g.circulantAllGather(g.own()))
}

func (g group) circulantReduceScatter(b blocks) []Step {
	steps := make([]Step, 0, 4*bits.Len(uint(g.size())))
	for s := g.size(); s > 1; s = (s + 1) / 2 {
		h := (s + 1) / 2
		steps = swap(steps,
			g.at(g.me+h), b.arc(g.wrap(g.me+h), s-h),
			g.at(g.me-h), b.arc(g.me, s-h), true)
	}
	return steps
}

func (g group) circulantAllGather(b blocks) []Step {
	rounds := make([]int, 0, bits.Len(uint(g.size())))
	for s := g.size(); s > 1; s = (s + 1) / 2 {
		rounds = append(rounds, s)
	}
	steps := make([]Step, 0, 2*len(rounds))
	for i := len(rounds) - 1; i >= 0; i-- {
		s := rounds[i]
		h := (s + 1) / 2
		steps = swap(steps,
			g.at(g.me-h), b.arc(g.me, s-h),
			g.at(g.me+h), b.arc(g.wrap(g.me+h), s-h), false)
	}
	return steps
}

// An arc is a range of data blocks, one per rank, that may wrap around from the last block to the first. It is
// stored as one or two spans.
type arc struct {
	spans [2]Span
	n     int
}

// arc returns the range of n blocks that starts at block lo, wrapping around from the last block to the first.
// Consecutive blocks of b must be adjacent in the buffer.
func (b blocks) arc(lo, n int) arc {
	if over := lo + n - b.size(); over > 0 {
		return arc{[2]Span{b.join(lo, b.size()), b.join(0, over)}, 2}
	}
	return arc{[2]Span{b.join(lo, lo+n)}, 1}
}

// swap appends a step that sends one range of blocks (out) to a peer while it receives another range (in) from a
// second peer. If either range wraps around from the last block to the first, it appends two steps instead.
func swap(steps []Step, to int, out arc, from int, in arc, reduce bool) []Step {
	for i := range max(out.n, in.n) {
		step := Step{SendTo: None, RecvFrom: None}
		if i < out.n {
			step.SendTo, step.Send = to, out.spans[i]
		}
		if i < in.n {
			step.RecvFrom, step.Recv, step.Reduce = from, in.spans[i], reduce
		}
		steps = append(steps, step)
	}
	return steps
}
