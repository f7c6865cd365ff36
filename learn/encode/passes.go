package encode

import (
	"encoding/binary"
	"fmt"

	"github.com/gorun-ml/gorun/internal/exact"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// mostSums limits the number of exact sums that one pass over the table may accumulate. Each takes about 40 bytes.
const mostSums = 1 << 24

// fitter holds the state of one call to Fit, including the statistics computed so far.
type fitter struct {
	s       *worker.Session
	t       *table.Table
	options Options
	name    string
	passes  int

	weight  float64     // total weight of all rows
	target  moment      // for a numeric target
	moments []moment    // per numeric column
	rows    [][]float64 // per categorical column, the row count of each level
	weights [][]float64 // per categorical column, the weight of each level
}

// kept returns the n values of the statistic that what names. If the session's checkpointed state holds them, as it
// does after a recovery, they are not recomputed. Otherwise kept calls find and stores the result in a session
// step.
func (f *fitter) kept(what string, n int, find func() ([]float64, error)) ([]float64, error) {
	f.passes++
	name := f.name + "-" + what
	data, err := f.s.Kept(name)
	if err != nil {
		return nil, err
	}
	if data != nil {
		if len(data) != 8*n {
			return nil, worker.BadInput(fmt.Errorf("the checkpoint has %d bytes of %s, want %d: start without --resume", len(data), name, 8*n))
		}
		found := make([]float64, n)
		_, err := binary.Decode(data, binary.LittleEndian, found)
		return found, err
	}
	found, err := find()
	if err != nil {
		return nil, err
	}
	if data, err = binary.Append(nil, binary.LittleEndian, found); err != nil {
		return nil, err
	}
	return found, f.s.Sum(nil, func() worker.Progress {
		f.s.Keep(name, data)
		return worker.Progress{What: "statistics", Done: f.passes, NoLoss: true, Samples: f.t.Rows()}
	})
}

// tally accumulates sums over one block of rows. The sums form records of width elements each, such as one record
// per category. Its cost is proportional to the number of records that the block touches.
type tally struct {
	width   int
	sums    []float64
	marked  []bool
	touched []int
}

// at returns the sums of record i for the caller to add to, and marks the record as touched.
func (t *tally) at(i int) []float64 {
	if !t.marked[i] {
		t.marked[i], t.touched = true, append(t.touched, i)
	}
	return t.sums[i*t.width:][:t.width]
}

// pass makes one pass over the table, in which count adds each row to a tally of records × width sums. It returns
// the totals over all ranks. what describes the pass in error messages.
func (f *fitter) pass(what string, records, width int, count func(to *tally, r *row)) ([]float64, error) {
	if records*width > mostSums {
		return nil, worker.BadInput(fmt.Errorf("%s takes %d sums, and the limit is %d: "+
			"use fewer columns, categories, classes or folds", what, records*width, mostSums))
	}
	blocks, err := f.t.Share(f.s)
	if err != nil {
		return nil, err
	}
	total := exact.New(records * width)
	block := &tally{width: width, sums: make([]float64, records*width), marked: make([]bool, records)}
	r := newRow(f.t.Columns(), f.t.Sparse())
	for k := range blocks {
		if err := f.s.AllSum(); err != nil { // sends nothing; only checks for a lost rank
			return nil, err
		}
		for i := range blocks[k].Rows {
			r.read(&blocks[k], i)
			count(block, r)
		}
		for _, i := range block.touched {
			total.Add(i*width, block.at(i))
			clear(block.at(i))
			block.marked[i] = false
		}
		block.touched = block.touched[:0]
	}
	return block.sums, total.Total(f.s, block.sums)
}
