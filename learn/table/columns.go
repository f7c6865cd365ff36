package table

import (
	"slices"

	"github.com/gorun-ml/gorun/kernels/vec"
)

// columnGroup is the number of columns that setColumns copies to row-major order at a time.
const columnGroup = 8

// setColumns replaces the block with rows that are given as one column per field. It has the same effect as calling
// add for each row. line is the number of the first row in its file.
func (sc *scanner) setColumns(columns [][]float32, rows, line int) {
	b, features := &sc.block, sc.features()
	b.Rows, sc.rows = rows, sc.rows+rows
	b.Dense = slices.Grow(b.Dense[:0], rows*features)[:rows*features]
	for first := 0; first < features; first += columnGroup {
		group := columns[first:min(first+columnGroup, features)]
		interleave(b.Dense[first:], features, group)
		for k, column := range group {
			sc.cover(first+k, column, b.Dense[first+k:], features, line)
		}
	}
	if sc.Target {
		b.Target = append(b.Target[:0], columns[features]...)
		sc.cover(features, b.Target, b.Target, 1, line)
		for i := 0; i < rows && !sc.Fields[features].Text; i++ {
			sc.tallies[features].distinct(b.Target[i])
		}
	}
	if last := len(columns) - 1; sc.Weight {
		b.Weight = append(b.Weight[:0], columns[last]...)
		sc.cover(last, b.Weight, b.Weight, 1, line)
	}
}

// cover extends the range of field k to cover the values of a column. It also replaces infinities in the block's
// copy of the column, whose values are step elements apart. line is the number of the first row in its file.
func (sc *scanner) cover(k int, column, copied []float32, step, line int) {
	least, greatest := sc.fields.least[k], sc.fields.greatest[k]
	sc.negated = slices.Grow(sc.negated[:0], len(column))[:len(column)]
	vec.Scale(sc.negated, column, -1)
	if -vec.Max(sc.negated) >= least && vec.Max(column) <= greatest { // false if a value is missing
		return
	}
	for i, v := range column {
		if !(v >= least && v <= greatest) {
			sc.at.Line = line + i
			copied[i*step] = sc.outside(k, v)
			least, greatest = sc.fields.least[k], sc.fields.greatest[k]
		}
	}
}

// interleave copies up to columnGroup columns of equal length to rows that are step elements apart.
func interleave(to []float32, step int, columns [][]float32) {
	if len(columns) < columnGroup {
		for k, column := range columns {
			for i, v := range column {
				to[i*step+k] = v
			}
		}
		return
	}
	n := len(columns[0])
	c0, c1, c2, c3 := columns[0][:n], columns[1][:n], columns[2][:n], columns[3][:n]
	c4, c5, c6, c7 := columns[4][:n], columns[5][:n], columns[6][:n], columns[7][:n]
	for i := range n {
		row := (*[columnGroup]float32)(to[i*step : i*step+columnGroup])
		row[0], row[1], row[2], row[3] = c0[i], c1[i], c2[i], c3[i]
		row[4], row[5], row[6], row[7] = c4[i], c5[i], c6[i], c7[i]
	}
}
