package encode

import (
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
)

// row is a uniform view of a dense or sparse row. It always lists every categorical column, because 0 is a valid
// category.
type row struct {
	number int
	target float32
	weight float64
	index  []int32 // ascending; the other columns are 0
	values []float32

	sparse     bool
	categories []int32 // indices of the categorical columns
}

func newRow(columns []table.Column, sparse bool) *row {
	r := &row{sparse: sparse}
	for c, column := range columns {
		if !sparse {
			r.index = append(r.index, int32(c))
		} else if column.Categories != nil {
			r.categories = append(r.categories, int32(c))
		}
	}
	return r
}

// read sets r to row i of b.
func (r *row) read(b *table.Block, i int) {
	r.number, r.weight = b.First+i, 1
	if b.Target != nil {
		r.target = b.Target[i]
	}
	if b.Weight != nil {
		r.weight = float64(b.Weight[i])
	}
	if !r.sparse {
		r.values = b.Dense[i*len(r.index):][:len(r.index)]
		return
	}
	index, values := b.Index[b.Starts[i]:b.Starts[i+1]], b.Values[b.Starts[i]:b.Starts[i+1]]
	if r.categories == nil {
		r.index, r.values = index, values
		return
	}
	r.index, r.values = r.index[:0], r.values[:0]
	for _, c := range r.categories {
		k, stored := slices.BinarySearch(index, c)
		r.index, r.values = append(r.index, index[:k]...), append(r.values, values[:k]...)
		index, values = index[k:], values[k:]
		if !stored {
			r.index, r.values = append(r.index, c), append(r.values, 0)
		}
	}
	r.index, r.values = append(r.index, index...), append(r.values, values...)
}

// category returns the value of categorical column c.
func (r *row) category(c int) float32 {
	if r.sparse {
		c, _ = slices.BinarySearch(r.index, int32(c))
	}
	return r.values[c]
}

// level returns the category index that the cell x holds, given the column's number of categories. A missing or
// invalid cell gets the index after the last category.
func level(x float32, categories int) int {
	if x >= 0 && x < float32(categories) && x == float32(int(x)) {
		return int(x)
	}
	return categories
}
