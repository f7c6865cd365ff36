package matrix

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/table"
)

// Moments are the weighted means and variances of a table's columns.
type Moments struct {
	Weight         float64 // total weight of all rows
	Mean, Variance []float64
}

// largest is the greatest magnitude allowed for a table's values, so that sums of their squares don't overflow
// float32.
const largest = 1e16

// Moments returns the weighted means and variances of the columns of r. They are part of the checkpointed state, so
// a resumed job does not recompute them. It is collective.
func (st *State) Moments(r *Rows) (Moments, error) {
	d := r.Columns
	all := Array[float64](st, "moments", 1+2*d)
	m := Moments{Weight: all[0], Mean: all[1 : 1+d], Variance: all[1+d:]}
	if st.err != nil || m.Weight > 0 {
		return m, st.err
	}
	err := r.measure(&m)
	all[0] = m.Weight
	return m, err
}

// measure computes the column means and variances into m, from values that are shifted and scaled into [−1, 1].
// This prevents a large mean from canceling a small variance.
func (r *Rows) measure(m *Moments) error {
	d := r.Columns
	pivot, unit := make([]float64, d), make([]float64, d)
	for j, c := range r.Table.Columns() {
		low, high := float64(c.Min), float64(c.Max)
		if far := max(-low, high); far > largest {
			return Refuse("column %q has values as large as %g, whose squares overflow: "+
				"add --scale (in Go, encode.Fit), or leave the column out with --ignore", c.Name, float32(far))
		}
		pivot[j], unit[j] = min(max(0, low), high), 1
		if high > low {
			unit[j] = 1 / (high - low)
		}
	}
	// For each column: the weight of its stored values, their sum, and that of their squares. Then the rows' weight.
	pass := r.Pass(3*d + 1)
	parts := make([][]float64, len(pass.threads))
	totals, err := pass.Run(func(t *Thread, block int) {
		b := &r.Blocks[block]
		part, weight := Grown(&parts[t.Number], 3*d), 0.0
		for i := range b.Rows {
			w := Weight(b, i)
			weight += w
			index, values := Row(b, d, i)
			if Sparse(b) {
				addSparse(part, pivot, index, values, w)
			} else {
				addDense(part, pivot, values, w)
			}
		}
		t.used(b, d, 3, func(from, to int) {
			for j := from; j < to; j++ {
				part[3*j+1] *= unit[j]
				part[3*j+2] *= unit[j] * unit[j]
			}
			t.Sum.Add(3*from, part[3*from:3*to])
			clear(part[3*from : 3*to])
		})
		t.Sum.AddAt(3*d, weight)
	})
	if err != nil {
		return err
	}
	weight := totals[3*d]
	switch {
	case math.IsNaN(weight):
		return Refuse("the table has values that are missing or infinite: add --impute (in Go, encode.Fit), or remove those rows")
	case weight <= 0:
		return Refuse("the weights of all rows are 0: give at least one row a weight")
	}
	for j := range d {
		sum, squares := totals[3*j+1]/unit[j], totals[3*j+2]/unit[j]/unit[j]
		if r.Table.Sparse() {
			absent := weight - totals[3*j]
			sum, squares = sum-absent*pivot[j], squares+absent*pivot[j]*pivot[j]
		}
		mean, square := sum/weight, squares/weight
		m.Mean[j], m.Variance[j] = pivot[j]+mean, square-mean*mean
		if m.Variance[j] <= 1e-13*square { // rounding, in a column that is constant
			m.Variance[j] = 0
		}
	}
	m.Weight = weight
	return nil
}

func addDense(sums, pivot []float64, values []float32, w float64) {
	pivot = pivot[:len(values)]
	for j, v := range values {
		x, to := float64(v)-pivot[j], (*[3]float64)(sums[3*j:3*j+3])
		to[1] += w * x
		to[2] += w * x * x
	}
}

func addSparse(sums, pivot []float64, index []int32, values []float32, w float64) {
	for at, j := range index {
		x, to := float64(values[at])-pivot[j], (*[3]float64)(sums[3*int(j):])
		to[0] += w
		to[1] += w * x
		to[2] += w * x * x
	}
}

// farFrom is the largest distance of a column's mean from 0, in standard deviations, at which float32 products keep
// enough precision. Columns with a larger mean are centered (see Shift).
const farFrom = 4

// A Shift is a vector that is subtracted from each row before a matrix multiplication, to preserve float32
// precision. For a column whose mean is far from 0 (see farFrom) it holds that mean, and for any other column 0.
// Sparse rows stay sparse, because a mean can be that far from 0 only if at least 16/17 of the column's values are
// nonzero.
type Shift struct {
	by      []float32 // for each column; nil if all are 0
	columns []int32   // indices of the nonzero elements of by
}

// Shift returns the Shift that centers the columns whose mean is far from 0, and the column means that remain after
// subtracting it.
func (m Moments) Shift() (s Shift, rest []float64) {
	rest = slices.Clone(m.Mean)
	for j, mean := range m.Mean {
		if by := float32(mean); by != 0 && mean*mean > farFrom*farFrom*m.Variance[j] {
			Grown(&s.by, len(rest))[j] = by
			s.columns = append(s.columns, int32(j))
			rest[j] -= float64(by)
		}
	}
	return s, rest
}

// Sizes returns the root mean square of each column after subtracting the Shift, plus a small margin for variance
// that rounding may have hidden.
func (m Moments) Sizes() []float64 {
	shift, sizes := m.Shift()
	for j, mean := range sizes {
		sizes[j] = math.Sqrt(m.Variance[j]+mean*mean) + 1e-6*math.Abs(shift.At(j))
	}
	return sizes
}

// At returns the value that s subtracts from a column.
func (s Shift) At(column int) float64 {
	if s.by == nil {
		return 0
	}
	return float64(s.by[column])
}

// Shifted returns the rows of b with the per-column offsets s subtracted. The result uses t's scratch memory, and
// is valid until the next call. The column indices of its sparse rows may be out of order.
func (t *Thread) Shifted(b *table.Block, s Shift) *table.Block {
	if s.by == nil {
		return b
	}
	to := &t.shifted
	to.First, to.Rows, to.Target, to.Weight = b.First, b.Rows, b.Target, b.Weight
	to.Starts, to.Index, to.Values = to.Starts[:0], to.Index[:0], to.Values[:0]
	d := len(s.by)
	if !Sparse(b) {
		dense := Grown(&to.Dense, b.Rows*d)
		for at := 0; at < len(dense); at += d {
			vec.Sub(dense[at:at+d], b.Dense[at:], s.by)
		}
		return to
	}
	for i := range b.Rows {
		start := len(to.Index)
		to.Starts, to.Index = append(to.Starts, int32(start)), append(to.Index, s.columns...)
		for _, j := range s.columns {
			to.Values = append(to.Values, -s.by[j])
		}
		index, values := Row(b, d, i)
		for at, j := range index {
			if s.by[j] == 0 {
				to.Index, to.Values = append(to.Index, j), append(to.Values, values[at])
				continue
			}
			slot, _ := slices.BinarySearch(s.columns, j)
			to.Values[start+slot] += values[at]
		}
	}
	to.Starts = append(to.Starts, int32(len(to.Index)))
	return to
}
