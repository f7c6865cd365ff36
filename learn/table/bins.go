package table

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/worker"
)

// Bins maps the values of each column to histogram bins. Column c has Counts[c] bins for values, between 1 and 255,
// plus the bin with index Counts[c] for missing values.
type Bins struct {
	Counts []int
	// Edges holds the ascending upper edges of each numeric column, ending with +Inf. A value v is in the first bin
	// b with v <= Edges[c][b]. Edges[c] is nil for a categorical column.
	Edges [][]float32
	// Categories holds the bin of each category. Bins are numbered by decreasing frequency, and if there are too
	// many categories, the rarest share the last bin. Categories[c] is nil for a numeric column.
	Categories [][]uint8
}

// Bin returns the bin of value v in column c.
func (b *Bins) Bin(c int, v float32) uint8 {
	if missing(v) {
		return uint8(b.Counts[c])
	}
	edges := b.Edges[c]
	if edges == nil {
		return b.Categories[c][int(v)]
	}
	from, to := 0, len(edges)-1
	for from < to {
		if middle := (from + to) / 2; v <= edges[middle] {
			to = middle
		} else {
			from = middle + 1
		}
	}
	return uint8(from)
}

// Bins divides the values of each column into histogram bins. The argument most is the maximum number of bins per
// column, including one for missing values, and must be between 2 and 256.
//
// If a column has few distinct values, each gets its own bin. Otherwise only frequent values get their own bins,
// and the remaining bins hold about equal numbers of rows. For a dense table, Bins samples at most about a million
// rows, chosen by row number.
//
// Bins is collective. The first call counts as one training step and stores the result in the job's checkpointed
// state.
func (t *Table) Bins(s *worker.Session, most int) (*Bins, error) {
	if most < 2 || most > 256 {
		return nil, worker.BadInput(fmt.Errorf("%d bins: use 2 to 256", most))
	}
	name := "bins " + digest(t.id, most)
	kept, err := s.Kept(name)
	if err != nil {
		return nil, err
	}
	if kept != nil {
		return decodeBins(kept, t.columns)
	}
	h, err := t.histogram(s, most-1)
	if err != nil {
		return nil, err
	}
	b := newBins(len(t.columns))
	var cells []cell
	for c, column := range t.columns {
		cells, _ = h.leaves(c, cells[:0], nil)
		if column.Categories == nil {
			b.Edges[c] = edges(cells, most-1)
			b.Counts[c] = len(b.Edges[c])
		} else {
			b.Categories[c], b.Counts[c] = byFrequency(cells, len(column.Categories), most-1)
		}
	}
	kept = b.encode()
	return b, s.Sum(nil, func() worker.Progress {
		s.Keep(name, kept)
		return worker.Progress{What: "columns binned", Done: len(t.columns), Of: len(t.columns), NoLoss: true, Samples: t.Rows()}
	})
}

func newBins(columns int) *Bins {
	return &Bins{Counts: make([]int, columns), Edges: make([][]float32, columns), Categories: make([][]uint8, columns)}
}

// even returns the target number of rows per bin when a column's histogram cells are merged into bins. Each cell
// with at least that many rows gets a separate bin, and the remaining rows are divided evenly.
func even(cells []cell, bins int) float64 {
	size := math.Inf(1)
	for {
		rest, left := 0.0, bins
		for _, c := range cells {
			if float64(c.n) >= size {
				left--
			} else {
				rest += float64(c.n)
			}
		}
		if left < 1 || rest == 0 || rest/float64(left) >= size {
			return size
		}
		size = rest / float64(left)
	}
}

// edges merges a numeric column's ascending histogram cells into bins with about equal row counts, and returns the
// upper edge of each bin. The last edge is +Inf.
func edges(cells []cell, bins int) []float32 {
	size := 0.0
	if len(cells) > bins {
		size = even(cells, bins)
	}
	heavy := func(i int) bool { return float64(cells[i].n) >= size }
	var rest, open int64 // rows of light cells: not yet in a closed bin, and in the current bin
	heavies := 0
	for i, c := range cells {
		if heavy(i) {
			heavies++
		} else {
			rest += c.n
		}
	}
	left := bins - heavies // bins for light cells
	var out []float32
	for i := 0; i+1 < len(cells) && len(out)+1 < bins; i++ {
		if heavy(i) {
			heavies--
		} else {
			open += cells[i].n
			want := float64(rest) / float64(max(left, 1))
			full := float64(2*open+cells[i+1].n) >= 2*want
			if heavy(i + 1) {
				full = 2*float64(open) >= want || left > 2*heavies
			}
			if !full || left < 1 || left == 1 && open < rest { // the last such bin stays open until the last light cell
				continue
			}
			left--
		}
		rest, open = rest-open, 0
		below, above := valueOf(cells[i].greatest), valueOf(cells[i+1].least)
		if middle := float32((float64(below) + float64(above)) / 2); middle < above {
			below = middle
		}
		out = append(out, below)
	}
	return append(out, float32(math.Inf(1)))
}

// byFrequency assigns a column's categories to bins in order of decreasing frequency, and returns the bin of each
// category and the number of bins. It sorts cells, which holds the column's histogram, in place.
func byFrequency(cells []cell, categories, bins int) ([]uint8, int) {
	slices.SortStableFunc(cells, func(a, b cell) int { return cmp.Compare(b.n, a.n) })
	count := min(bins, categories, len(cells)+1)
	of := slices.Repeat([]uint8{uint8(max(count-1, 0))}, categories)
	for bin, c := range cells[:min(count, len(cells))] {
		of[int(valueOf(c.least))] = uint8(bin)
	}
	return of, max(count, 1)
}

// encode serializes b for the session state. Each column is written as its bin count, followed by its bin edges or
// the bin of each category.
func (b *Bins) encode() (out []byte) {
	for c, count := range b.Counts {
		out = append(append(out, byte(count)), b.Categories[c]...)
		for _, e := range b.Edges[c] {
			out = binary.LittleEndian.AppendUint32(out, math.Float32bits(e))
		}
	}
	return out
}

func decodeBins(in []byte, columns []Column) (*Bins, error) {
	b := newBins(len(columns))
	for c, column := range columns {
		n := len(column.Categories)
		if len(in) > 0 && column.Categories == nil {
			n = 4 * int(in[0])
		}
		if len(in) <= n {
			return nil, fmt.Errorf("the stored bins end before column %q: start without --resume", column.Name)
		}
		b.Counts[c] = int(in[0])
		if column.Categories != nil {
			b.Categories[c] = in[1 : 1+n : 1+n]
		} else {
			b.Edges[c] = make([]float32, b.Counts[c])
			for i := range b.Edges[c] {
				b.Edges[c][i] = math.Float32frombits(binary.LittleEndian.Uint32(in[1+4*i:]))
			}
		}
		in = in[1+n:]
	}
	return b, nil
}
