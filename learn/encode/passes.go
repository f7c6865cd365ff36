package encode

import (
	"encoding/binary"
	"fmt"

	"github.com/gorun-ml/gorun/learn/internal/exact"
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

// kept returns a checkpointed statistic of the table, which has n values and is named by the parameter what. If the
// session's checkpointed state already holds the statistic, as it does after a recovery, it is not recomputed.
// Otherwise kept computes it by calling find, and adds it to that state, which counts as one training step.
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

// tally accumulates sums over one block of table rows. The sums are grouped into records of equal width, such as
// one record per category. It tracks which records were added to, so that merging and clearing it costs time only
// for those.
type tally struct {
	width   int
	sums    []float64
	marked  []bool
	touched []int
}

// at returns the sums of record i for the caller to add to. It adds i to t.touched, the list of records in use.
func (t *tally) at(i int) []float64 {
	if !t.marked[i] {
		t.marked[i], t.touched = true, append(t.touched, i)
	}
	return t.sums[i*t.width:][:t.width]
}

// pass makes one pass over the table and returns sums that are totaled over all ranks. The sums form the given
// number of records, each with width elements. The callback count adds one row's contribution to them. The string
// argument names the pass in error messages.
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
