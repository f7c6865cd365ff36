package trees

import (
	"cmp"
	"slices"
)

// Limits on categorical splits. With many categories, some subset always fits the noise, and these limits keep such
// a split from winning.
const (
	fewCategories = 8  // a node with at most this many categories is split without restrictions
	largestSet    = 32 // with more categories, the maximum number on the left side
	commonRows    = 30 // approximate minimum rows for each of those; half the average in a small table
	priorRows     = 10 // smoothing of a category's mean, in rows
)

// categories searches a categorical column's histogram for a better split than s.found, treating missing values as
// an extra category. With the categories sorted by mean gradient, the best subset is a prefix or a suffix (Fisher
// 1958). Each mean is smoothed toward the node's mean, so that rare categories sort near the middle.
func (s *searcher) categories(index int, c *column, cells, counts []int64) {
	var means [256]float64
	var absent set
	g, h := halves(s.cell)
	bins, mean, row := make([]uint8, 0, 256), g/h, h/float64(s.rows)
	for bin, cell := range cells {
		if cell == 0 && (counts == nil || counts[bin] == 0) {
			absent.add(bin)
			continue
		}
		g, h := halves(cell)
		bins, means[bin] = append(bins, uint8(bin)), (g-float64(mean*h))/(h+float64(priorRows*row))
	}
	many := len(bins) > fewCategories
	if many {
		common := row * min(commonRows, float64(s.treeRows)/float64(2*c.bins))
		bins = slices.DeleteFunc(bins, func(bin uint8) bool { return float64(uint32(cells[bin])) < common })
	}
	slices.SortFunc(bins, func(a, b uint8) int { return cmp.Or(cmp.Compare(means[a], means[b]), cmp.Compare(a, b)) })
	if !many {
		s.firstOf(bins, index, c, cells, counts, absent)
		return
	}
	n := min(len(bins), largestSet)
	s.firstOf(bins[:n], index, c, cells, counts, absent)
	slices.Reverse(bins)
	s.firstOf(bins[:n], index, c, cells, counts, absent)
}

// firstOf tries every prefix of the sorted list bins as the left side of a categorical split. It stores the best
// split in s.found if that is an improvement. The set absent holds the bins that have no rows in this node. They go
// to the child with the larger hessian sum.
func (s *searcher) firstOf(bins []uint8, index int, c *column, cells, counts []int64, absent set) {
	var ordered, orderedCounts [256]int64
	for i, bin := range bins {
		ordered[i] = cells[bin]
		if counts != nil {
			orderedCounts[i] = counts[bin]
		}
	}
	if counts != nil {
		counts = orderedCounts[:]
	}
	last, left := s.scan(ordered[:len(bins)], counts, sum{}, 0)
	if last < 0 {
		return
	}
	var goLeft set
	if s.heavier(left) {
		goLeft = absent
	}
	for _, bin := range bins[:last+1] {
		goLeft.add(int(bin))
	}
	if goLeft.last(c.bins) < 0 { // a forest's set is never empty
		goLeft, left = firstBins(c.bins), s.cell-left
	}
	s.found = split{s.least, index, left, goLeft}
}
