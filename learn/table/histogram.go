package table

import (
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/internal/memory"
	"github.com/gorun-ml/gorun/worker"
)

// histogram counts the values of all columns, finely enough to choose bin edges. Each value is mapped to a key, an
// integer with the same sort order. A cell counts the values in one range of keys, which gives the same relative
// resolution at every magnitude. Each pass over the rows subdivides the cells that have too many rows:
//
//	pass 1   [    negative    ][              positive              ]
//	pass 2   [  ][  ][  ][  ]  [   ][   ][       ][       ][   ][   ]
//	pass 3                               [][][][] [][][][]
//
// Each cell tracks its minimum and maximum key, so ties are detected immediately. Zeros are not counted but
// inferred from the row count, so dense and sparse tables are handled alike. All sums are integer sums.
type histogram struct {
	nodes  []node // the first are the columns' roots
	cells  []cell
	below  []int32 // for each cell, the node that divides it; 0 for none
	fresh  int     // index of the first cell that the current pass counts
	open   []bool  // per column, whether the current pass counts any of its cells
	absent []int64 // missing values per column, followed by the number of counted rows
	first  bool    // this is the first pass

	rows [][]float32 // the dense rows that count is adding
	own  counter     // for the thread that calls count
}

// node subdivides a range of keys into consecutive histogram cells that cover 1<<shift keys each. Key k is in cell
// base + k>>shift.
type node struct {
	base       int64
	shift      uint8
	first, end int32
}

type cell struct {
	n               int64
	least, greatest int32
}

const (
	mostCounted = 1 << 20 // most rows that are sampled from a dense table
	mostFresh   = 1 << 21 // most new cells per pass, unless every divided cell is only halved
	mostPasses  = 12
)

func keyOf(v float32) int32 {
	bits := int32(math.Float32bits(v))
	sign := bits >> 31
	return (bits&math.MaxInt32 ^ sign) - sign
}

func valueOf(key int32) float32 {
	if key < 0 {
		return -math.Float32frombits(uint32(-key))
	}
	return math.Float32frombits(uint32(key))
}

// histogram counts the values of all columns, at a resolution that is fine enough to choose the given number of
// bins per column. It is collective.
func (t *Table) histogram(s *worker.Session, bins int) (*histogram, error) {
	blocks, err := t.Share(s)
	if err != nil {
		return nil, err
	}
	h := &histogram{open: make([]bool, len(t.columns)), absent: make([]int64, len(t.columns)+1), first: true}
	for c := range t.columns {
		h.divide(cell{least: -1, greatest: 0}, 31)
		h.open[c] = true
	}
	fraction := float64(mostCounted) / float64(max(t.Rows(), 1))
	const batch = 8
	for pass := 1; ; pass++ {
		if err := together(s, "finding bins", 0, (len(blocks)+batch-1)/batch, 1, func(_, i int) error {
			h.count(blocks[i*batch:min((i+1)*batch, len(blocks))], fraction)
			return nil
		}); err != nil {
			return nil, err
		}
		if err := h.total(s); err != nil {
			return nil, err
		}
		if pass == mostPasses {
			return h, nil
		}
		divisions, fresh := h.refine(t.columns, bins)
		if len(divisions) == 0 {
			return h, nil
		}
		if _, err := memory.Check(s, h.need(t, bins, len(divisions), fresh)); err != nil {
			return nil, err
		}
		h.nodes, h.cells, h.below = slices.Grow(h.nodes, len(divisions)), slices.Grow(h.cells, fresh), slices.Grow(h.below, fresh)
		for _, d := range divisions {
			h.below[d.at] = int32(len(h.nodes))
			h.divide(h.cells[d.at], d.shift)
		}
	}
}

// need estimates the memory for the next pass over the rows, given how many cells and tree nodes the pass adds to
// the histogram. It includes the copies that are made when the slices grow.
func (h *histogram) need(t *Table, bins, nodes, cells int) memory.Need {
	const nodeBytes, cellBytes, sumBytes = 24, 20, 16
	const perBin = 120 // measured upper bound on the bytes per bin over all passes
	need := memory.Need{
		What:   fmt.Sprintf("binning %d columns", len(t.columns)),
		Bytes:  int64(len(h.nodes)+nodes)*nodeBytes + int64(len(h.cells)+cells)*cellBytes + int64(cells)*sumBytes,
		Advice: fmt.Sprintf("use fewer --bins than %d, or fewer columns (--columns, --ignore)", bins+1),
	}
	if !t.sparse {
		need.Later = max(0, perBin*int64(len(t.columns))*int64(min(bins, t.Rows()))-need.Bytes-int64(len(h.cells))*cellBytes)
	}
	return need
}

// divide subdivides histogram cell c into new, empty cells that each cover 2^shift keys (values mapped to sortable
// integers). It appends them to h.cells, and appends the node that groups them to h.nodes.
func (h *histogram) divide(c cell, shift uint8) {
	first, from, to := len(h.cells), c.least>>shift, c.greatest>>shift
	for range to - from + 1 {
		h.cells, h.below = append(h.cells, cell{least: math.MaxInt32, greatest: math.MinInt32}), append(h.below, 0)
	}
	h.nodes = append(h.nodes, node{base: int64(first) - int64(from), shift: shift, first: int32(first), end: int32(len(h.cells))})
}

// A descent is a value on its way from its column's root down to the cell that counts it.
type descent struct{ key, node int32 }

// counter is one thread's scratch memory for counting values.
type counter struct {
	columns  []float32 // a few columns of the dense rows, column-major
	descents []descent
}

// count adds the values of blocks to the histogram: all rows of sparse blocks, and about the given fraction of the
// rows of dense blocks. Each thread handles separate columns.
func (h *histogram) count(blocks []Block, fraction float64) {
	columns, counted := len(h.open), 0
	h.rows = h.rows[:0]
	for _, b := range blocks {
		if b.Starts != nil {
			h.countSparse(b)
			counted += b.Rows
			continue
		}
		for i := range b.Rows {
			if fraction >= 1 || float64(mix(uint64(b.First+i))>>11) < fraction*(1<<53) {
				h.rows = append(h.rows, b.Dense[i*columns:][:columns])
			}
		}
	}
	if h.first {
		h.absent[columns] += int64(counted + len(h.rows))
	}
	if len(h.rows) > 0 {
		parallel.For(columns, 16*parallel.Elements(columns*len(h.rows)), h, (*histogram).countDense)
	}
}

// countSparse adds the stored values of a sparse block.
func (h *histogram) countSparse(b Block) {
	descents := h.own.descents[:0]
	for k, column := range b.Index {
		switch v := b.Values[k]; {
		case missing(v) && h.first:
			h.absent[column]++
		case !missing(v) && v != 0 && h.open[column]:
			descents = append(descents, descent{keyOf(v), column})
		}
	}
	h.own.descents = descents
	h.add(descents)
}

// countDense adds the columns [lo, hi) of h.rows. It counts one column at a time, so that the column's cells stay in
// the CPU cache.
func (h *histogram) countDense(t *parallel.Thread, lo, hi int) {
	const tile = 16 // columns per cache line
	c, rows := parallel.Scratch(t, &h.own), len(h.rows)
	stride := rows | tile // not a power of two, which would map all columns to one cache set
	c.columns = slices.Grow(c.columns[:0], tile*stride)[:tile*stride]
	c.descents = slices.Grow(c.descents[:0], rows)[:rows]
	for from := lo; from < hi; from += tile {
		open := h.open[from:min(from+tile, hi)]
		if !slices.Contains(open, true) {
			continue
		}
		transpose(c.columns, stride, h.rows, from, len(open))
		for k := range open {
			if !open[k] {
				continue
			}
			n, gaps := startDescents(c.descents, c.columns[k*stride:][:rows], int32(from+k))
			if h.first {
				h.absent[from+k] += gaps
			}
			h.add(c.descents[:n])
		}
	}
}

// transpose copies width columns of rows, beginning with the column first, to column-major order. The copies are
// stride elements apart.
//
//go:noinline
func transpose(to []float32, stride int, rows [][]float32, first, width int) {
	for i, row := range rows {
		for k, v := range row[first:][:width] {
			to[k*stride+i] = v
		}
	}
}

// startDescents writes a descent for each value of a column that is neither zero nor missing. It returns their number,
// and the number of missing values.
//
//go:noinline
func startDescents(to []descent, values []float32, column int32) (n int, gaps int64) {
	for _, v := range values {
		if missing(v) {
			gaps++
			continue
		}
		key := keyOf(v)
		to[n] = descent{key, column}
		n += nonzero(key)
	}
	return n, gaps
}

// nonzero returns 1 if x is not 0, and otherwise 0. It has no branch that could be mispredicted.
func nonzero(x int32) int { return int(uint32(x|-x) >> 31) }

// add counts the values that fall into a cell that is new in the current pass. It moves all values down one level of
// the tree at a time, so that their loads overlap. It overwrites descents.
func (h *histogram) add(descents []descent) {
	nodes, cells, below, fresh := h.nodes, h.cells, h.below, h.fresh
	for len(descents) > 0 {
		n := 0
		for _, d := range descents {
			node := &nodes[d.node]
			at := int(node.base + int64(d.key>>(node.shift&31)))
			if at >= fresh {
				c := &cells[at]
				c.n, c.least, c.greatest = c.n+1, min(c.least, d.key), max(c.greatest, d.key)
				continue
			}
			next := below[at]
			descents[n] = descent{d.key, next}
			n += nonzero(next)
		}
		descents = descents[:n]
	}
}

// total completes a pass over the rows by all-reducing the histogram cells that the pass counted. It is collective.
func (h *histogram) total(s *worker.Session) error {
	fresh := h.cells[h.fresh:]
	n, least, greatest := make([]int64, len(fresh)), make([]int32, len(fresh)), make([]int32, len(fresh))
	for i, c := range fresh {
		n[i], least[i], greatest[i] = c.n, c.least, c.greatest
	}
	sums := []kernels.Vector{kernels.Of(n)}
	if h.first {
		sums = append(sums, kernels.Of(h.absent))
	}
	if err := s.AllSum(sums...); err != nil {
		return err
	}
	if err := extremes(s, kernels.Of(least), kernels.Of(greatest)); err != nil {
		return err
	}
	for i := range fresh {
		fresh[i] = cell{n[i], least[i], greatest[i]}
	}
	h.fresh, h.first = len(h.cells), false
	return nil
}

// leaves lists a column's finest histogram cells, those that were not subdivided, in ascending order. It skips
// empty ones. It appends the cells to the argument cells, and their indices in h.cells to the argument places. The
// cell for zeros is not stored in h.cells, and gets the index -1.
func (h *histogram) leaves(column int, cells []cell, places []int32) ([]cell, []int32) {
	root := h.nodes[column].first
	cells, places = h.under(root, cells, places)
	if zeros := h.absent[len(h.open)] - h.absent[column] - h.cells[root].n - h.cells[root+1].n; zeros > 0 {
		cells, places = append(cells, cell{n: zeros}), append(places, -1)
	}
	return h.under(root+1, cells, places)
}

func (h *histogram) under(at int32, cells []cell, places []int32) ([]cell, []int32) {
	if below := h.below[at]; below != 0 {
		for i := h.nodes[below].first; i < h.nodes[below].end; i++ {
			cells, places = h.under(i, cells, places)
		}
	} else if h.cells[at].n > 0 {
		return append(cells, h.cells[at]), append(places, at)
	}
	return cells, places
}

// division is a plan to subdivide one histogram cell, h.cells[at]. The field ways is the maximum number of new
// cells, and each of them covers 2^shift keys.
type division struct {
	at, ways int32
	shift    uint8
}

// refine chooses the histogram cells to subdivide in the next pass, and also returns the number of new cells. Only
// cells with more than one distinct value are candidates. One is chosen if it holds more than a quarter of the rows
// intended for one bin. All are chosen if the column is categorical or may have few enough values to give each its
// own bin.
func (h *histogram) refine(columns []Column, bins int) (divisions []division, fresh int) {
	var cells []cell
	var places []int32
	total := 0
	for column := range columns {
		if !h.open[column] {
			continue
		}
		cells, places = h.leaves(column, cells[:0], places[:0])
		all := len(cells) <= bins || columns[column].Categories != nil
		size := even(cells, bins)
		h.open[column] = false
		for i, c := range cells {
			if c.least < c.greatest && (all || 4*float64(c.n) > size) {
				ways := int32(min(4*float64(c.n), max(32, 16*float64(c.n)/size), 1024))
				if len(cells) <= 3 { // the distribution is still unknown
					ways = int32(min(4*c.n, 1024))
				}
				divisions, total = append(divisions, division{at: places[i], ways: ways}), total+int(ways)
				h.open[column] = true
			}
		}
	}
	for i, d := range divisions {
		c, ways, shift := h.cells[d.at], max(2, d.ways/int32(1+total/mostFresh)), uint8(0)
		for c.greatest>>shift-c.least>>shift >= ways {
			shift++
		}
		divisions[i].shift = shift
		fresh += int(c.greatest>>shift-c.least>>shift) + 1
	}
	return divisions, fresh
}
