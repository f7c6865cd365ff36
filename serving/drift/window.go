package drift

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/baseline"
)

// The window is the last ten blocks of 100 counted rows. It is looked at after each block.
const (
	blockRows = 100
	blocks    = 10
	leastRows = 300 // fewer say nothing
	// An alarm ends when all columns have stayed under such a part of their limits for a whole window.
	// So a column that hovers at its limit raises one alarm, and not many.
	calm = 0.75
)

// block is what was counted of a column in some rows.
type block struct {
	counts []int   // by range
	sum    float64 // of the finite values
}

// column is a column of the baseline, and what requests have had in it.
type column struct {
	baseline.Column
	name   string
	ranges []string // their names
	tensor int      // among the inputs, and then the outputs

	ring     [blocks]block
	window   []int // counts at the last look
	total    []int // of all full blocks
	was, is  []float64
	distance Distance
	limit    Distance
	shift    float64
	moved    bool
}

func (c *column) prepare() {
	n := len(c.Counts)
	for i := range c.ring {
		c.ring[i].counts = make([]int, n)
	}
	c.window, c.total = make([]int, n), make([]int, n)
	c.was, c.is = shares(make([]float64, n), c.Counts), make([]float64, n)
}

func (c *column) count(at int, x float64) {
	b, r := &c.ring[at], c.Range(x)
	b.counts[r]++
	if r < len(b.counts)-1 {
		b.sum += x
	}
}

// look measures the ring, whose newest block is full, and empties the oldest one.
func (c *column) look(newest, rows, columns int) {
	clear(c.window)
	sum := 0.0
	for _, b := range c.ring {
		sum += b.sum
		for r, n := range b.counts {
			c.window[r] += n
		}
	}
	for r, n := range c.ring[newest].counts {
		c.total[r] += n
	}
	oldest := &c.ring[(newest+1)%blocks]
	clear(oldest.counts)
	oldest.sum = 0

	ordered := len(c.Categories) == 0
	c.distance = distance(c.was, shares(c.is, c.window), min(rows, c.Rows), ordered)
	c.limit = limit(c.Rows, rows, len(c.Counts), columns)
	c.shift = (sum/float64(rows-c.window[len(c.window)-1]) - c.Mean) / c.Deviation
	if !ordered || math.IsNaN(c.shift) || math.IsInf(c.shift, 0) {
		c.shift = 0
	}
}

// window decides on the alarm of a version. It reads no clock.
type window struct {
	columns []column
	counted int // rows, ever
	rows    int // at the last look
	alarm   bool
	calm    int // looks in a row at which no column had moved
}

// block is where the next row is counted.
func (w *window) block() int { return w.counted / blockRows % blocks }

// next follows a row that all columns have counted. It reports whether the alarm has begun or ended.
func (w *window) next() (changed bool) {
	newest := w.block()
	w.counted++
	if w.counted%blockRows != 0 {
		return false
	}
	w.rows = min(w.counted, blocks*blockRows)
	for i := range w.columns {
		c := &w.columns[i]
		c.look(newest, w.rows, len(w.columns))
		over := c.distance.over(c.limit)
		c.moved = w.rows >= leastRows && (over > 1 || c.moved && over > calm)
	}
	was := w.alarm
	if slices.ContainsFunc(w.columns, func(c column) bool { return c.moved }) {
		w.alarm, w.calm = true, 0
	} else if w.calm++; w.calm >= blocks {
		w.alarm = false
	}
	return w.alarm != was
}
