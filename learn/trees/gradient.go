package trees

import (
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/exact"
)

// halves unpacks a histogram cell, which is an int64 with a sum of quantized gradients in its upper half and a sum
// of quantized hessians in its lower half. Cells are added as integers, so the order of addition does not matter.
//
// Each tree has its own quantization units: the smallest powers of two for which the sums over all rows fit in the
// halves. No partial sum can therefore overflow, on one rank or across ranks. A row's values are quantized with
// unbiased stochastic rounding (Shi et al. 2022, "Quantized training of gradient boosting decision trees"). An
// average gradient is about 1,000 units with 2 million rows, and one unit with 2³¹ rows.
func halves(cell int64) (g, h float64) { return float64(cell >> 32), float64(uint32(cell)) }

// scale holds the quantization factors of a tree: the number of integer units per 1.0 of gradient and of hessian.
type scale struct{ g, h float64 }

// scaleFor returns a quantization factor: the largest power of two for which sum times the factor is at most 15/16
// of limit. The remaining 1/16 is headroom for stochastic rounding. By Hoeffding's inequality, rounding exceeds it
// with probability below exp(-2⁵⁵/rows).
func scaleFor(sum, limit float64) float64 {
	if sum == 0 {
		return 1
	}
	_, exponent := math.Frexp(limit * 15 / 16 / sum)
	return math.Ldexp(1, exponent-1)
}

// measure holds the mean loss and the mean secondary metric of a table.
type measure struct{ loss, second float64 }

// derive computes the loss and the secondary metric of the current scores, over the rows of all ranks. For training
// rows it also stores each row's gradient and hessian, and returns the quantization scales for each output. It is
// collective.
func (r *rows) derive(t executor, o *objective) (measure, []scale, error) {
	k := len(o.base)
	tallies, sizes := make([]tally, len(r.blocks)), make([]float64, 3*k*len(r.blocks))
	spare := make([][]int64, t.threads)
	err := t.each(len(r.blocks), func(i, thread int) {
		b := &r.blocks[i]
		if r.pairs == nil {
			if len(spare[thread]) < k*b.Rows {
				spare[thread] = make([]int64, k*b.Rows)
			}
			tallies[i] = o.derive(&b.Block, b.scores, spare[thread])
			return
		}
		tallies[i] = o.derive(&b.Block, b.scores, b.pairs)
		for output := range k {
			sizesOf(b.pairs[output*b.Rows:][:b.Rows], sizes[3*(i*k+output):])
		}
	})
	if err != nil {
		return measure{}, nil, err
	}
	losses, gradients, weights := exact.New(2), exact.New(2*k), exact.New(1+k)
	for i, tally := range tallies {
		losses.Add(0, []float64{tally.loss, tally.second})
		weights.AddAt(k, tally.weight)
		for output := range k {
			s := sizes[3*(i*k+output):]
			gradients.Add(2*output, s[:2])
			weights.AddAt(output, s[2])
		}
	}
	l, g, h := make([]float64, 2), make([]float64, 2*k), make([]float64, 1+k)
	if err := losses.Total(t, l); err != nil {
		return measure{}, nil, err
	}
	if err := weights.Total(t, h); err != nil {
		return measure{}, nil, err
	}
	if err := gradients.Total(t, g); err != nil {
		return measure{}, nil, err
	}
	scales := make([]scale, k)
	for output := range scales {
		// Half of this is the sum of the gradients of one sign, whichever is larger.
		larger := g[2*output] + math.Abs(g[2*output+1])
		scales[output] = scale{scaleFor(larger/2, 1<<31), scaleFor(h[output], 1<<32)}
	}
	if math.IsNaN(g[0]) {
		l[0] = g[0]
	}
	return measure{l[0] / h[k], l[1] / h[k]}, scales, nil
}

// sizesOf computes three sums over packed gradient pairs and stores them in to[0:3]: the absolute gradients, the
// gradients and the hessians.
func sizesOf(pairs []int64, to []float64) {
	var sizes, gradients, hessians float64
	for _, p := range pairs {
		g, h := unpair(p)
		sizes, gradients, hessians = sizes+math.Abs(g), gradients+g, hessians+h
	}
	to[0], to[1], to[2] = sizes, gradients, hessians
}

// sum holds the totals of a tree node over all ranks: its packed gradient and hessian sums (see halves), and its
// row count.
type sum struct{ cell, rows int64 }

func (s sum) minus(other sum) sum { return sum{s.cell - other.cell, s.rows - other.rows} }

// draw specifies how the rows of one tree are sampled and quantized.
type draw struct {
	scale
	output           int
	rounding, sample uint64 // random keys for stochastic rounding and for row sampling
	fraction         float64
}

// quantise prepares the rows for growing one tree. It quantizes the gradients and hessians of one output in place,
// and draws the row subsample. For each stretch (group of rows that are partitioned together), it returns the range
// of stretch.order that lists the sampled rows. It also returns the totals of the sampled rows over all ranks. It
// is collective.
func (r *rows) quantise(t executor, d draw) ([]span, sum, error) {
	spans, cells := make([]span, len(r.stretches)), make([]int64, len(r.stretches))
	err := t.each(len(r.stretches), func(i, _ int) {
		s := &r.stretches[i]
		for j := range s.blocks {
			b := &s.blocks[j]
			cells[i] += round(b.pairs[d.output*b.Rows:][:b.Rows], b.First, d)
		}
		if d.fraction == 1 {
			spans[i] = s.reset(s.all())
		} else {
			spans[i], cells[i] = s.sample(d)
		}
	})
	if err != nil {
		return nil, sum{}, err
	}
	total := []int64{0, rowsIn(spans)}
	for _, cell := range cells {
		total[0] += cell
	}
	err = t.AllSum(kernels.Of(total))
	return spans, sum{total[0], total[1]}, err
}

// round quantizes gradients and hessians in place, with stochastic rounding. Each element of pairs holds one row's
// two values, as float32 on entry (see pair) and as integers on return (see halves). round returns the sum of the
// quantized elements. first is the table row number of pairs[0].
func round(pairs []int64, first int, d draw) (total int64) {
	const fraction = 24 // bits
	gs, hs, key := d.g*(1<<fraction), d.h*(1<<fraction), d.rounding
	for i, p := range pairs {
		g, h := unpair(p)
		bits := random(key, first+i)
		cell := (int64(g*gs)+int64(bits>>(64-fraction)))>>fraction<<32 + (int64(h*hs)+int64(bits&(1<<fraction-1)))>>fraction
		pairs[i] = cell
		total += cell
	}
	return total
}

// sample draws the row subsample for a tree, and moves the sampled rows to the front of s.order. It returns the
// range of s.order that they occupy, and the sums of their gradients and hessians, packed into one int64 (see
// halves).
func (s *stretch) sample(d draw) (in span, total int64) {
	bound := int64(d.fraction * (1 << 53))
	drawn, others := 0, s.spare
	for j := range s.blocks {
		b := &s.blocks[j]
		for i, cell := range b.pairs[d.output*b.Rows:][:b.Rows] {
			row := b.begin + uint32(i)
			taken := (int64(random(d.sample, b.First+i)>>11) - bound) >> 63 // -1 or 0
			s.order[drawn], others[int(row)-drawn] = row, row
			drawn -= int(taken)
			total += cell & taken
		}
	}
	copy(s.order[drawn:], others)
	return span{0, uint32(drawn)}, total
}
