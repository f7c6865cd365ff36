package learn

import (
	"math"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/serving/baseline"
	"github.com/gorun-ml/gorun/worker"
)

// The sample of a table for the drift baseline has at most sampleRows rows and sampleCells cells. No sample is
// taken if fewer than sampleLeast rows would fit.
const (
	sampleRows  = 1000
	sampleCells = 1 << 20
	sampleLeast = 32
)

// samples holds the dense rows from which the drift baseline is computed.
type samples struct {
	rows, held []float32 // sampled from the whole table, and from the validation rows if any
	trained    int       // number of training rows
	split      bool      // whether the validation rows are a part of the table
	counts     [][]int32 // row counts by column and category
}

// collect samples rows of the whole table t, and of the validation table held if it is not nil, for the drift
// baseline. It is collective.
func collect(s *worker.Session, t, train, held *table.Table) (from *samples, err error) {
	from = &samples{trained: train.Rows(), split: train.Rows() < t.Rows()}
	if from.rows, err = sample(s, t); err != nil || from.rows == nil {
		return from, err
	}
	if held != nil {
		if from.held, err = sample(s, held); err != nil {
			return nil, err
		}
	}
	from.counts, err = countCategories(s, t)
	return from, err
}

// countCategories counts the rows of each category, by column. It is collective.
func countCategories(s *worker.Session, t *table.Table) ([][]int32, error) {
	columns, total := t.Columns(), 0
	for _, c := range columns {
		total += len(c.Categories)
	}
	if total == 0 || t.Sparse() {
		return nil, nil
	}
	blocks, err := t.Share(s)
	if err != nil {
		return nil, err
	}
	all, counts := make([]int32, total), make([][]int32, len(columns))
	for c, rest := 0, all; c < len(columns); c++ {
		n := len(columns[c].Categories)
		counts[c], rest = rest[:n], rest[n:]
	}
	for _, b := range blocks {
		for c, of := range counts {
			for at := c; len(of) > 0 && at < len(b.Dense); at += len(columns) {
				if v := b.Dense[at]; v >= 0 && v < float32(len(of)) {
					of[int(v)]++
				}
			}
		}
	}
	return counts, s.AllSum(kernels.Of(all))
}

// forgetUnique replaces each category that occurs in only one row with a missing value. Had that row been a request
// instead of a training row, its category would have been unknown and treated as missing. The drift baseline thus
// contains the fraction of unknown categories to expect in live traffic (the Good-Turing estimate; Good 1953).
func (from *samples) forgetUnique() {
	forget := func(cells []float32) {
		for at, v := range cells {
			if of := from.counts[at%len(from.counts)]; v >= 0 && v < float32(len(of)) && of[int(v)] == 1 {
				cells[at] = float32(math.NaN())
			}
		}
	}
	if from.counts == nil {
		return
	}
	forget(from.rows)
	if from.split {
		forget(from.held)
	}
}

// sample returns dense rows spread across the table. The result is the same on any number of ranks. It is
// collective.
func sample(s *worker.Session, t *table.Table) ([]float32, error) {
	width := len(t.Columns())
	if width == 0 || sampleCells/width < sampleLeast {
		return nil, nil
	}
	blocks, err := t.Share(s)
	if err != nil {
		return nil, err
	}
	n := min(t.Rows(), sampleRows, sampleCells/width)
	// Each row is on exactly one rank and the others contribute zeros, so an integer sum preserves its bits.
	bits := make([]int32, n*width)
	for i := range n {
		number := baseline.Pick(i, n, t.Rows())
		for len(blocks) > 0 && blocks[0].First+blocks[0].Rows <= number {
			blocks = blocks[1:]
		}
		if len(blocks) == 0 || blocks[0].First > number {
			continue
		}
		b, row, to := &blocks[0], number-blocks[0].First, bits[i*width:][:width]
		if t.Sparse() {
			for k := b.Starts[row]; k < b.Starts[row+1]; k++ {
				to[b.Index[k]] = int32(math.Float32bits(b.Values[k]))
			}
			continue
		}
		for c, v := range b.Dense[row*width:][:width] {
			to[c] = int32(math.Float32bits(v))
		}
	}
	if err := s.AllSum(kernels.Of(bits)); err != nil {
		return nil, err
	}
	cells := make([]float32, len(bits))
	for i, b := range bits {
		cells[i] = math.Float32frombits(uint32(b))
	}
	return cells, nil
}
