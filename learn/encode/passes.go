package encode

import (
	"encoding/binary"
	"fmt"

	"github.com/gorun-ml/gorun/internal/exact"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

// mostSums bounds the memory of a pass, which takes about 40 bytes for each.
const mostSums = 1 << 24

// fitting is one call of Fit, with what it knows of the table so far.
type fitting struct {
	s       *worker.Session
	t       *table.Table
	options Options
	name    string
	passes  int

	weight  float64     // of all rows
	target  moment      // of a target of numbers
	moments []moment    // for each column of numbers
	rows    [][]float64 // for each column of categories, how many each level has
	weights [][]float64 // and their weight
}

// kept returns n numbers: those that an earlier generation has found, or else those of find, which a step keeps.
func (f *fitting) kept(what string, n int, find func() ([]float64, error)) ([]float64, error) {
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

// tally is records of sums within one block. Only those that the block touches cost time.
type tally struct {
	width   int
	sums    []float64
	marked  []bool
	touched []int
}

// at is record i, to add to.
func (t *tally) at(i int) []float64 {
	if !t.marked[i] {
		t.marked[i], t.touched = true, append(t.touched, i)
	}
	return t.sums[i*t.width:][:t.width]
}

// pass has count add each row to records of width sums, and returns their totals over all ranks.
func (f *fitting) pass(what string, records, width int, count func(to *tally, r *row)) ([]float64, error) {
	if records*width > mostSums {
		return nil, worker.BadInput(fmt.Errorf("%s takes %d sums, and the limit is %d: use fewer columns, categories, classes or folds", what, records*width, mostSums))
	}
	blocks, err := f.t.Share(f.s)
	if err != nil {
		return nil, err
	}
	total := exact.New(records * width)
	block := &tally{width: width, sums: make([]float64, records*width), marked: make([]bool, records)}
	r := newRow(f.t.Columns(), f.t.Sparse())
	for k := range blocks {
		if err := f.s.AllSum(); err != nil { // sends nothing, and notices a lost rank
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
