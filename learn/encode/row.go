package encode

import (
	"slices"

	"github.com/gorun-ml/gorun/learn/table"
)

// row shows dense and sparse rows alike. It lists every column of categories, because 0 is one of them.
type row struct {
	number int
	target float32
	weight float64
	index  []int32 // ascending; the other columns are 0
	values []float32

	sparse     bool
	categories []int32 // the columns that have them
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

// read makes r row i of b.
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

// category is the cell of a column of categories.
func (r *row) category(c int) float32 {
	if r.sparse {
		c, _ = slices.BinarySearch(r.index, int32(c))
	}
	return r.values[c]
}

// level is the index that a cell holds, or the number of categories if it holds none of theirs.
func level(x float32, categories int) int {
	if x >= 0 && x < float32(categories) && x == float32(int(x)) {
		return int(x)
	}
	return categories
}
