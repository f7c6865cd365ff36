package baseline

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
)

// Statistic says which one number is taken of a row.
type Statistic string

// The statistics of a row.
const (
	Number Statistic = "number" // the one at Column.At
	Mean   Statistic = "mean"   // of its finite numbers
	Spread Statistic = "spread" // their standard deviation
	Class  Statistic = "class"  // the place of the largest
	Any    Statistic = "any"    // one that the caller picks at random
)

// Column is one number of each row of an input or output, counted in ranges. Numbers have ranges of
// about equal share, and categories one each. The last range is that of missing values.
type Column struct {
	Tensor string    `json:"tensor"`
	Output bool      `json:"output,omitempty"`
	Of     Statistic `json:"of"`
	At     int       `json:"at,omitempty"`
	// Edges are where the second and all later ranges begin: the deciles, and both sides of a frequent value.
	Edges []float64 `json:"edges,omitempty"`
	// Categories stand in place of Edges: the most frequent values, ascending. A range for all others follows theirs.
	Categories []float64 `json:"categories,omitempty"`
	Counts     []int     `json:"counts"` // by range
	Rows       int       `json:"rows"`   // that were measured
	Mean       float64   `json:"mean"`
	Deviation  float64   `json:"deviation"`
}

const (
	mostCuts  = 20 // edges or categories of a column
	rareTimes = 8  // a category with fewer rows is rare
	// mostRows keeps sums of counts far from overflowing.
	mostRows = 1 << 40
)

// Valid reports whether a column that was read from a file can count.
func (c *Column) Valid() bool {
	cuts, sum := slices.Concat(c.Edges, c.Categories), 0
	for _, n := range c.Counts {
		if n < 0 || int64(n) > mostRows {
			return false
		}
		sum += n
	}
	return slices.Contains([]Statistic{Number, Mean, Spread, Class, Any}, c.Of) && c.At >= 0 && c.Rows > 0 && sum > 0 &&
		(len(c.Edges) == 0 || len(c.Categories) == 0) && len(cuts) <= mostCuts && slices.IsSorted(cuts) && len(c.Counts) == len(cuts)+2
}

// Range is where x is counted, an index of Counts.
func (c *Column) Range(x float64) int {
	if !finite(x) {
		return len(c.Counts) - 1
	}
	if len(c.Categories) > 0 {
		if at := slices.Index(c.Categories, x); at >= 0 {
			return at
		}
		return len(c.Categories)
	}
	at := 0
	for _, edge := range c.Edges {
		if x >= edge {
			at++
		}
	}
	return at
}

func finite(x float64) bool { return x-x == 0 }

// Row takes statistics of a row of numbers. It sums them once for both Mean and Spread.
type Row struct {
	Type serving.Type // of a fixed size
	Data []byte

	summed       bool
	mean, spread float64
}

// Width is how many numbers the row has.
func (r *Row) Width() int { return len(r.Data) / r.Type.Bytes() }

// Take is a statistic of the row, or NaN if it has none. Number and Any are the number at a place.
func (r *Row) Take(of Statistic, at int) float64 {
	switch of {
	case Mean:
		r.sum()
		return r.mean
	case Spread:
		r.sum()
		return r.spread
	case Class:
		class, largest := math.NaN(), math.Inf(-1)
		for i, size := 0, r.Type.Bytes(); i*size < len(r.Data); i++ {
			if x := number(r.Type, r.Data[i*size:]); x > largest {
				class, largest = float64(i), x
			}
		}
		return class
	}
	if at >= r.Width() {
		return math.NaN()
	}
	return number(r.Type, r.Data[at*r.Type.Bytes():])
}

func (r *Row) sum() {
	if r.summed {
		return
	}
	var n, sum, squares float64
	if r.Type == serving.FP32 { // pictures: no branch in the loop
		for p := r.Data; len(p) >= 4; p = p[4:] {
			x := float64(math.Float32frombits(binary.LittleEndian.Uint32(p)))
			sum, squares = sum+x, squares+x*x
		}
		n = float64(r.Width())
	}
	if n == 0 || !finite(sum) {
		n, sum, squares = 0, 0, 0
		for p, size := r.Data, r.Type.Bytes(); len(p) >= size; p = p[size:] {
			if x := number(r.Type, p); finite(x) {
				n, sum, squares = n+1, sum+x, squares+x*x
			}
		}
	}
	r.mean, r.summed = sum/n, true
	r.spread = math.Sqrt(max(squares/n-r.mean*r.mean, 0))
}

// count gives c the ranges of x, and counts x in them.
func (c *Column) count(x []float64, categorical bool) {
	known := slices.DeleteFunc(slices.Clone(x), func(v float64) bool { return !finite(v) })
	d := describe("", known)
	c.Mean, c.Deviation = d.Mean, d.Deviation
	if categorical {
		c.Categories, x = frequent(x)
	} else {
		c.Edges = deciles(known)
	}
	c.Rows, c.Counts = len(x), make([]int, len(c.Edges)+len(c.Categories)+2)
	for _, v := range x {
		c.Counts[c.Range(v)]++
	}
}

// frequent returns the categories that get a range of their own, ascending, and the rows of x to count in
// them. Categories that lead a sample by chance are rarer in traffic, which would pass for drift. So where
// there is a choice, it is made on one half of the rows and the other half is counted. Beside missing values,
// a rare category means a choice too: others like it were made missing for having only one row.
func frequent(x []float64) (categories, counted []float64) {
	times := tally(x)
	rare := slices.ContainsFunc(slices.Collect(maps.Values(times)), func(n int) bool { return n < rareTimes })
	if len(times) <= mostCuts && (!rare || !slices.ContainsFunc(x, math.IsNaN)) {
		return slices.Sorted(maps.Keys(times)), x
	}
	var choosing []float64
	for pair := range len(x) / 2 {
		at := Pick(pair, len(x)/2, len(x)/2*2)
		choosing, counted = append(choosing, x[at]), append(counted, x[at^1])
	}
	times = tally(choosing)
	maps.DeleteFunc(times, func(_ float64, n int) bool { return n < 2 })
	categories = slices.SortedFunc(maps.Keys(times), func(a, b float64) int { return cmp.Or(times[b]-times[a], cmp.Compare(a, b)) })
	return slices.Sorted(slices.Values(categories[:min(len(categories), mostCuts)])), counted
}

// tally counts each finite value.
func tally(x []float64) map[float64]int {
	times := make(map[float64]int)
	for _, v := range x {
		if finite(v) {
			times[v]++
		}
	}
	return times
}

// deciles are edges that cut sorted numbers into tenths. A value that fills a tenth gets a range to itself.
// Edges lie between values, so that another engine's rounding doesn't carry a frequent answer across one.
func deciles(x []float64) []float64 {
	if len(x) == 0 {
		return nil
	}
	margin := func(v float64) float64 { return max(1e-5*math.Abs(v), 1e-9) }
	before := func(i int) float64 {
		switch i {
		case 0:
			return x[0] - margin(x[0])
		case len(x):
			return x[i-1] + margin(x[i-1])
		}
		return x[i-1]/2 + x[i]/2
	}
	var edges []float64
	for tenth := 1; tenth < 10; tenth++ {
		v := x[max(tenth*len(x)/10-1, 0)]
		from, _ := slices.BinarySearch(x, v)
		to := from
		for to < len(x) && x[to] == v {
			to++
		}
		if 10*(to-from) >= len(x) {
			edges = append(edges, before(from))
		}
		edges = append(edges, before(to))
	}
	slices.Sort(edges)
	return slices.Compact(edges)
}
