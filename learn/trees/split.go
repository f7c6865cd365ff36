package trees

import "math"

// split is a candidate split of a tree node. Its gain is in the tree's quantized units, and is 0 if no split was
// found.
type split struct {
	gain   float64
	column int
	left   int64 // packed gradient and hessian sums of the rows that go left
	set    set
}

// consider replaces s with other if other has a higher gain. Ties go to the lower column, so the result does not
// depend on the order of calls.
func (s *split) consider(other split) {
	if other.gain > s.gain || other.gain == s.gain && other.column < s.column {
		*s = other
	}
}

// splitWords is the number of int64 words in an encoded split.
const splitWords = 7

func (s *split) appendTo(words []int64) []int64 {
	return append(words, int64(math.Float64bits(s.gain)), int64(s.column), s.left, int64(s.set[0]), int64(s.set[1]), int64(s.set[2]), int64(s.set[3]))
}

func splitOf(w []int64) split {
	return split{math.Float64frombits(uint64(w[0])), int(w[1]), w[2], set{uint64(w[3]), uint64(w[4]), uint64(w[5]), uint64(w[6])}}
}

// rules holds the split constraints and penalties, in the tree's quantized units.
type rules struct {
	l1, l2, leastWeight, leastGain float64
	leastRows                      int64 // applies only if histograms count rows
	treeRows                       int64 // number of rows in the root
}

// bounds is the allowed range of a leaf's value.
type bounds struct{ low, high float64 }

// value returns the optimal value of a leaf, clamped to the bounds b. cell holds the leaf's packed gradient and
// hessian sums (see halves). The result score is twice the loss reduction that the value achieves.
func (r *rules) value(cell int64, b bounds) (value, score float64) {
	g, h := halves(cell)
	h += r.l2
	if h == 0 || math.Abs(g) <= r.l1 {
		value = min(max(0, b.low), b.high)
	} else {
		value = min(max((math.Copysign(r.l1, g)-g)/h, b.low), b.high)
	}
	linear := float64(g*value) + float64(r.l1*math.Abs(value))
	return value, -(linear + linear + float64(h*value*value))
}

// searcher finds the best split of one leaf. It must be given the columns in ascending order.
type searcher struct {
	*rules
	*leaf
	score float64 // score of the unsplit leaf (see rules.value)
	least float64 // the gain to beat
	found split
}

func newSearcher(r *rules, l *leaf) searcher {
	value, score := r.value(l.cell, l.bounds)
	_, h := halves(l.cell)
	// Quantization adds a variance of up to ¼ to each row. A gain must exceed what that noise explains.
	noise := float64(8*(1+float64(value*value))*float64(l.rows)/max(h, 1)) + float64(1e-12*math.Abs(score))
	return searcher{rules: r, leaf: l, score: score, least: max(r.leastGain, noise)}
}

// numbers searches a numeric column's histogram for a better split than s.found. The last cell holds the missing
// values, which are tried on both sides. counts is nil if rows are not counted.
func (s *searcher) numbers(index int, c *column, cells, counts []int64) {
	missing := sum{cell: cells[c.bins]}
	if counts != nil {
		missing.rows = counts[c.bins]
	}
	if last, left := s.scan(cells[:c.bins], counts, sum{}, c.direction); last >= 0 {
		s.found = split{s.least, index, left, firstBins(last + 1)}
		if missing == (sum{}) && s.heavier(left) {
			s.found.set.add(c.bins)
		}
	}
	if missing == (sum{}) {
		return
	}
	if last, left := s.scan(cells[:c.bins], counts, missing, c.direction); last >= 0 {
		s.found = split{s.least, index, left, firstBins(last + 1)}
		s.found.set.add(c.bins)
	}
}

// heavier reports whether the left child of a split has a larger hessian sum than the right child. left holds the
// left child's packed sums (see halves). Values that none of the node's training rows had go to the heavier child.
func (s *searcher) heavier(left int64) bool { return uint32(left) > uint32(s.cell-left) }

// scan tries each split point of a column's histogram, by moving its bins to the left child one at a time. For the
// best split, it returns the index of the last bin on the left and the left child's packed gradient and hessian
// sums. The index is -1 if no split beats the best so far.
func (s *searcher) scan(cells, counts []int64, left sum, direction int8) (last int, best int64) {
	last = -1
	counted := 0
	for i := 0; ; i++ {
		if i, left.cell = promising(cells, i, left.cell, s.cell, s.l2, s.leastWeight, (s.score+s.least)*(1-1e-9)); i == len(cells) {
			return last, best
		}
		if counts != nil {
			for ; counted <= i; counted++ {
				left.rows += counts[counted]
			}
			if min(left.rows, s.rows-left.rows) < s.leastRows {
				continue
			}
		}
		a, scoreA := s.value(left.cell, s.bounds)
		b, scoreB := s.value(s.cell-left.cell, s.bounds)
		if gain := scoreA + scoreB - s.score; gain > s.least && float64(direction)*(b-a) >= 0 {
			last, best, s.least = i, left.cell, gain
		}
	}
}

// promising skips the split points of a histogram that cannot be the best. Starting at cells[i], it adds each cell
// to left, the left child's packed gradient and hessian sums, until both children have a hessian sum of at least
// leastWeight and the split might score above bar. It returns the index of that cell, or len(cells), and the new
// left. The test needs no division and never rejects a winning split: the L1 penalty and the bounds on leaf values
// can only lower a score, and bar includes a margin for rounding.
//
//go:noinline
func promising(cells []int64, i int, left, total int64, l2, leastWeight, bar float64) (int, int64) {
	g, h := halves(total)
	h += l2 + l2
	for ; uint(i) < uint(len(cells)); i++ {
		left += cells[i]
		gl, hl := halves(left)
		hl += l2
		gr, hr := g-gl, h-hl
		if gl*gl*hr+hl*(gr*gr-bar*hr) > 0 && float64(min(uint32(left), uint32(total-left))) >= leastWeight {
			break
		}
	}
	return i, left
}
