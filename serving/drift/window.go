package drift

import (
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving/baseline"
)

// The sliding window holds the last ten blocks of 100 counted rows. It is checked after each block.
const (
	blockRows = 100
	blocks    = 10
	leastRows = 300 // fewer rows never raise an alarm
	// An alarm ends when all columns have stayed below this fraction of their thresholds for a whole window. This
	// hysteresis keeps a column that hovers at its threshold from raising repeated alarms.
	calm = 0.75
)

// A block holds one column's histogram for one block of blockRows consecutive rows. The sliding window consists of
// such blocks.
type block struct {
	counts []int   // per bin
	sum    float64 // of the finite values
}

// A column is one monitored feature or statistic: its baseline histogram together with its counts from live
// requests.
type column struct {
	baseline.Column
	name   string
	ranges []string // names of the bins
	tensor int      // index into the inputs followed by the outputs

	ring     [blocks]block
	window   []int // counts at the last check
	total    []int // counts over all completed blocks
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

// check computes the drift distances (PSI and KS) between the column's sliding window and its baseline. The window
// is a ring of histograms, one per block of consecutive rows, and newest is the index of the one that has just
// filled up. check then clears the oldest histogram for reuse.
func (c *column) check(newest, rows, columns int) {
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

// A window is the sliding window over a model version's recent rows. It decides whether the drift alarm is on. It
// advances by row count only, never by time.
type window struct {
	columns []column
	counted int // total rows counted
	rows    int // rows in the window at the last check
	alarm   bool
	calm    int // consecutive checks without a drifted column
}

// block returns the index, in each column's ring of blocks, of the block in which the next row is counted.
func (w *window) block() int { return w.counted / blockRows % blocks }

// next advances the window after all columns have counted a row. It reports whether the alarm started or ended.
func (w *window) next() (changed bool) {
	newest := w.block()
	w.counted++
	if w.counted%blockRows != 0 {
		return false
	}
	w.rows = min(w.counted, blocks*blockRows)
	for i := range w.columns {
		c := &w.columns[i]
		c.check(newest, w.rows, len(w.columns))
		over := c.distance.over(c.limit)
		c.moved = w.rows >= leastRows && (over > 1 || c.moved && over > calm)
	}
	was := w.alarm
	if slices.ContainsFunc(w.columns, func(c column) bool { return c.moved }) {
		w.alarm, w.calm = true, 0
	} else {
		w.calm++
		if w.calm >= blocks {
			w.alarm = false
		}
	}
	return w.alarm != was
}
