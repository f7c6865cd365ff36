package baseline

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/serving"
	"github.com/gorun-ml/gorun/serving/internal/numeric"
)

// A Statistic names a way to reduce a tensor row to the single value that is monitored for drift.
type Statistic string

// The statistics of a row.
const (
	Number Statistic = "number" // the element at Column.At
	Mean   Statistic = "mean"   // the mean of the finite elements
	Spread Statistic = "spread" // the standard deviation of the finite elements
	Class  Statistic = "class"  // the index of the largest element
	Any    Statistic = "any"    // an element that the caller picks at random
)

// A Column is a histogram of one statistic over the rows of an input or output. Numeric columns have bins with
// roughly equal counts, and categorical columns have one bin per category. The last bin counts missing values.
type Column struct {
	Tensor string    `json:"tensor"`
	Output bool      `json:"output,omitempty"`
	Of     Statistic `json:"of"`
	At     int       `json:"at,omitempty"`
	// Edges are the lower bounds of all bins but the first. They lie at the deciles, and on both sides of any
	// frequent value.
	Edges []float64 `json:"edges,omitempty"`
	// Categories replaces Edges in a categorical column. It lists the most frequent values in ascending order.
	// Their bins are followed by one bin for all other values.
	Categories []float64 `json:"categories,omitempty"`
	Counts     []int     `json:"counts"` // per bin
	Rows       int       `json:"rows"`   // number of rows measured
	Mean       float64   `json:"mean"`
	Deviation  float64   `json:"deviation"`
}

const (
	maxCuts   = 20 // edges or categories per column
	rareTimes = 8  // a category with fewer rows is rare
	// maxRows keeps sums of counts from overflowing.
	maxRows = 1 << 40
)

// Valid reports whether a column read from a file is well formed.
func (c *Column) Valid() bool {
	cuts, sum := slices.Concat(c.Edges, c.Categories), 0
	for _, n := range c.Counts {
		if n < 0 || int64(n) > maxRows {
			return false
		}
		sum += n
	}
	return slices.Contains([]Statistic{Number, Mean, Spread, Class, Any}, c.Of) && c.At >= 0 && c.Rows > 0 && sum > 0 &&
		(len(c.Edges) == 0 || len(c.Categories) == 0) && len(cuts) <= maxCuts && slices.IsSorted(cuts) && len(c.Counts) == len(cuts)+2
}

// Range returns the index in Counts of the bin for x.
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

// A Row is one row of a tensor, from which a [Statistic] can be computed. It makes a single pass for both Mean and
// Spread.
type Row struct {
	Type serving.Type // must have a fixed size
	Data []byte

	summed       bool
	mean, spread float64
}

// Width returns the number of elements in the row.
func (r *Row) Width() int { return len(r.Data) / r.Type.Bytes() }

// Take returns the given statistic of the row, or NaN if it is undefined. The statistics [Number] and [Any] are a
// single element of the row, and the last argument is that element's index.
func (r *Row) Take(of Statistic, at int) float64 {
	switch of {
	case Mean:
		r.sum()
		return r.mean
	case Spread:
		r.sum()
		return r.spread
	case Class:
		if class := numeric.ArgMax(numeric.All(r.Type, r.Data)); class >= 0 {
			return float64(class)
		}
		return math.NaN()
	}
	if at >= r.Width() {
		return math.NaN()
	}
	return numeric.At(r.Type, r.Data, at)
}

func (r *Row) sum() {
	if r.summed {
		return
	}
	var n, sum, squares float64
	if r.Type == serving.FP32 { // fast path for images, with no branch in the loop
		for p := r.Data; len(p) >= 4; p = p[4:] {
			x := float64(math.Float32frombits(binary.LittleEndian.Uint32(p)))
			sum, squares = sum+x, squares+x*x
		}
		n = float64(r.Width())
	}
	if n == 0 || !finite(sum) {
		n, sum, squares = 0, 0, 0
		for p, size := r.Data, r.Type.Bytes(); len(p) >= size; p = p[size:] {
			if x := numeric.At(r.Type, p, 0); finite(x) {
				n, sum, squares = n+1, sum+x, squares+x*x
			}
		}
	}
	r.mean, r.summed = sum/n, true
	r.spread = math.Sqrt(max(squares/n-r.mean*r.mean, 0))
}

// count builds the histogram c from the values x: it chooses the bins and counts the values in them.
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

// frequent chooses the categories in x that get their own histogram bin, and returns them in ascending order. It
// also returns the elements of x that should be counted in the histogram.
//
// Choosing and counting on the same rows causes selection bias: a category that is frequent in the sample by chance
// is rarer in live traffic, which would look like drift. So if not all categories can be kept, they are chosen on
// one half of the rows and counted on the other half. The same is done for a column that has both rare categories
// and missing values. Its categories may already have been selected, because those with only one row were turned
// into missing values.
func frequent(x []float64) (categories, counted []float64) {
	times := tally(x)
	rare := slices.ContainsFunc(slices.Collect(maps.Values(times)), func(n int) bool { return n < rareTimes })
	if len(times) <= maxCuts && (!rare || !slices.ContainsFunc(x, math.IsNaN)) {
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
	return slices.Sorted(slices.Values(categories[:min(len(categories), maxCuts)])), counted
}

// tally returns how often each finite value occurs in x.
func tally(x []float64) map[float64]int {
	times := make(map[float64]int)
	for _, v := range x {
		if finite(v) {
			times[v]++
		}
	}
	return times
}

// deciles returns bin edges that divide sorted values into tenths. A value that fills a tenth gets its own bin.
// Edges lie between values, so that another engine's rounding does not move a frequent value into another bin.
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
