package cluster

import (
	"cmp"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/learn/table"
)

// member records the cluster assignment of a row.
type member struct {
	cluster int32   // −1 if not yet assigned
	margin  float32 // every other center is at least this much farther away
}

// lloyd holds the working state of Lloyd's k-means algorithm. Only the centers need to be checkpointed, because a
// lloyd that is rebuilt from them gives bit-identical results.
type lloyd struct {
	*space
	centres centres
	next    []float32
	shrink  []float64 // per cluster, the most by which the last update can have reduced a row's margin
	members [][]member
	sums    matrix.Integers // per-cluster sums of this rank's rows
	recheck []table.Block   // per thread, the rows whose margin is exhausted
	total   []int64
}

func newLloyd(s *space, first []float32) *lloyd {
	k := len(first) / s.Columns
	l := &lloyd{space: s, next: make([]float32, len(first)), shrink: make([]float64, k), total: make([]int64, len(first)+k)}
	l.centres.set(slices.Clone(first), s.Columns)
	l.sums = s.Integers(len(l.total))
	l.recheck = make([]table.Block, len(l.sums.Threads))
	for _, b := range s.Blocks {
		l.members = append(l.members, slices.Repeat([]member{{cluster: -1}}, b.Rows))
	}
	return l
}

// caution is a safety factor for rounding error. Each update of a row's margin, the extra distance to its
// second-nearest center (see member), also shrinks the margin by this fraction.
const caution = 1e-6

// assign assigns each row of a block to its nearest center and updates the per-cluster sums. It skips a row if the
// centers have moved too little for its nearest center to change (see member.margin).
func (l *lloyd) assign(t *matrix.Thread, block int) {
	b, members, k := &l.Blocks[block], l.members[block], l.centres.k
	var room [table.BlockRows]int32
	doubted := room[:0]
	for i := range members {
		m := &members[i]
		if m.margin > 0 {
			m.margin = float32((float64(m.margin) - l.shrink[m.cluster]) * (1 - caution))
		}
		if !(m.margin > 0) {
			doubted = append(doubted, int32(i))
		}
	}
	if len(doubted) == 0 {
		return
	}
	if len(doubted) < b.Rows {
		b = l.take(&l.recheck[t.Number], b, doubted)
	}
	b = t.Shifted(b, l.shift)
	scores := l.centres.scores(t, b)
	for row, i := range doubted {
		square, terms := length(b, l.Columns, row)
		cluster, margin := l.centres.nearest(b, row, square, terms, scores[row*k:][:k])
		if was := int(members[i].cluster); was != cluster {
			if was >= 0 {
				l.add(l.sums.Parts[t.Number], was, b, row, -1)
			}
			l.add(l.sums.Parts[t.Number], cluster, b, row, 1)
		}
		members[i] = member{int32(cluster), float32(margin * (1 - caution))}
	}
}

// take copies the given rows of b into its first argument, replacing that block's contents, and returns that block.
func (s *space) take(to, b *table.Block, rows []int32) *table.Block {
	empty(to, matrix.Sparse(b))
	if !matrix.Sparse(b) {
		to.Dense = slices.Grow(to.Dense, len(rows)*s.Columns)
	}
	for _, i := range rows {
		index, values := matrix.Row(b, s.Columns, int(i))
		extend(to, index, values, matrix.Weight(b, int(i)))
	}
	return to
}

// empty truncates b to zero rows, in dense or sparse form, and keeps its memory for reuse.
func empty(b *table.Block, sparse bool) {
	*b = table.Block{Dense: b.Dense[:0], Starts: b.Starts[:0], Index: b.Index[:0], Values: b.Values[:0], Weight: b.Weight[:0]}
	if sparse {
		b.Starts = append(b.Starts, 0)
	}
}

// extend appends a weighted row to b. index is ignored if b is dense.
func extend(b *table.Block, index []int32, values []float32, weight float64) {
	b.Rows, b.Weight = b.Rows+1, append(b.Weight, float32(weight))
	if !matrix.Sparse(b) {
		b.Dense = append(b.Dense, values...)
		return
	}
	b.Index, b.Values = append(b.Index, index...), append(b.Values, values...)
	b.Starts = append(b.Starts, int32(len(b.Index)))
}

// iterate runs one k-means iteration: it assigns all rows to clusters and updates the centers. It returns the sum
// of the squared distances that the centers moved, and the inertia after the update. It is collective, unless every
// rank holds all the rows (space.local).
func (l *lloyd) iterate() (moved, inertia float64, err error) {
	if err := l.Each(l.sums.Threads, l.assign); err != nil {
		return 0, 0, err
	}
	l.sums.Merge(l.total)
	if !l.local {
		if err := l.Session.AllSum(kernels.Of(l.total)); err != nil {
			return 0, 0, err
		}
	}
	d, last := l.Columns, l.centres.rows
	var vacant []int
	inertia = l.squares
	for c := range l.centres.k {
		weight, square := l.mean(l.total, c, l.next[c*d:])
		inertia -= weight * square
		if weight == 0 {
			vacant = append(vacant, c)
			copy(l.next[c*d:][:d], last[c*d:])
		}
	}
	l.centres.set(l.next, d)
	if len(vacant) > 0 && !l.local {
		if err := l.refill(vacant); err != nil {
			return 0, 0, err
		}
	}
	var first, second float64 // the two largest shifts
	for c := range l.shrink {
		square := between(last[c*d:][:d], l.next[c*d:])
		moved, l.shrink[c] = moved+square, math.Sqrt(square)*(1+caution)
		first, second = max(first, l.shrink[c]), max(second, min(first, l.shrink[c]))
	}
	for c, own := range l.shrink {
		l.shrink[c] = own + first
		if own == first {
			l.shrink[c] = own + second
		}
	}
	l.next = last
	return moved, max(inertia, 0), nil
}

// refill relocates the centers of empty clusters to the rows that are farthest from their assigned centers. It is
// collective.
func (l *lloyd) refill(vacant []int) error {
	furthest := func(picks []pick) []pick {
		slices.SortFunc(picks, func(a, b pick) int { return cmp.Or(cmp.Compare(b.Distance, a.Distance), a.Row-b.Row) })
		return picks[:min(len(picks), len(vacant))]
	}
	var picks []pick
	err := l.Each(l.sums.Threads[:1], func(t *matrix.Thread, block int) {
		b := t.Shifted(&l.Blocks[block], l.shift)
		for i, m := range l.members[block] {
			far := l.centres.distance(b, i, int(m.cluster))
			if far > 0 && matrix.Weight(b, i) > 0 && (len(picks) < len(vacant) || far >= picks[len(vacant)-1].Distance) {
				picks = furthest(append(picks, l.pick(b, i, far)))
			}
		}
	})
	if err == nil {
		picks, err = l.gather(picks)
	}
	for i, p := range furthest(picks) {
		l.spread(l.next[vacant[i]*l.Columns:], p.Index, p.Values)
	}
	l.centres.set(l.next, l.Columns)
	return err
}

// measure assigns all rows, and returns the clusters' weights and the inertia. It is collective.
func (l *lloyd) measure() (weights []float64, inertia float64, err error) {
	if err := l.Each(l.sums.Threads, l.assign); err != nil {
		return nil, 0, err
	}
	d, k := l.Columns, l.centres.k
	totals, err := l.Pass(1).Run(func(t *matrix.Thread, block int) {
		b, off, sum := t.Shifted(&l.Blocks[block], l.shift), matrix.Grown(&t.Spare, d), 0.0
		for i, m := range l.members[block] {
			if matrix.Sparse(b) {
				sum += matrix.Weight(b, i) * l.centres.distance(b, i, int(m.cluster))
				continue
			}
			vec.Sub(off, b.Dense[i*d:], l.centres.rows[int(m.cluster)*d:])
			sum += matrix.Weight(b, i) * float64(vec.SumSquares(off))
		}
		t.Sum.AddAt(0, sum)
	})
	if err != nil {
		return nil, 0, err
	}
	sums := make([]int64, k)
	for c := range sums {
		for _, part := range l.sums.Parts {
			sums[c] += part[c*(d+1)+d]
		}
	}
	err = l.Session.AllSum(kernels.Of(sums))
	for _, sum := range sums {
		weights = append(weights, float64(sum)/l.scale[d])
	}
	return weights, totals[0], err
}
