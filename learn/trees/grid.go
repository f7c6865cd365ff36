package trees

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/learn/table"
)

// grid describes the bins of all columns. A histogram has one cell per bin, ordered by column.
type grid struct {
	columns []column
	cells   int
}

// column describes the histogram bins of one table column. The bins for values are followed by one bin for missing
// values.
type column struct {
	first, bins int       // index of its first cell, and the number of value bins
	edges       []float32 // upper edge of each bin, for a numeric column
	binOf       []uint8   // bin of each category; nil for a numeric column
	zero        uint8     // the bin of 0
	direction   int8      // monotone constraint: 1 for increasing, -1 for decreasing
}

func (c *column) end() int { return c.first + c.bins + 1 }

func newGrid(b *table.Bins, columns []table.Column, o Options) (*grid, error) {
	g := &grid{columns: make([]column, len(columns))}
	for i := range g.columns {
		c := &g.columns[i]
		*c = column{first: g.cells, bins: b.Counts[i], edges: b.Edges[i], binOf: b.Categories[i]}
		if len(c.edges)+len(c.binOf) > 0 {
			c.zero = b.Bin(i, 0)
		}
		if slices.Contains(o.Increasing, columns[i].Name) {
			c.direction = 1
		} else if slices.Contains(o.Decreasing, columns[i].Name) {
			c.direction = -1
		}
		if g.cells = c.end(); g.cells > math.MaxInt32 {
			return nil, fmt.Errorf("the %d columns have more than 2³¹ bins together: use fewer bins or columns", len(columns))
		}
	}
	return g, nil
}

// panelColumns is the number of columns in a panel, which is a group of columns whose histograms are built
// together.
const panelColumns = 32

// binned holds the histogram bin of each value in a block of rows. A dense block stores them in two layouts,
// because a split reads one column of many rows, while a histogram reads many columns of few rows.
type binned struct {
	byColumn []uint8 // column-major
	panels   []uint8 // consecutive row-major panels, followed by panelColumns bytes of padding
	cells    []int32 // for a sparse block, the histogram cell of each of its Values
}

// arrange converts a block's bins to the layout of binned, as bytes that the table can cache. grid.view decodes
// them.
func (g *grid) arrange(b table.BinnedBlock) []byte {
	if b.Starts != nil {
		cells := make([]int32, len(b.Bins))
		for i, bin := range b.Bins {
			cells[i] = int32(g.columns[b.Index[i]].first + int(bin))
		}
		return kernels.Of(cells).Bytes
	}
	all := make([]byte, 2*len(b.Bins)+panelColumns)
	panels := all[copy(all, b.Bins):]
	for first := 0; first < len(g.columns); first += panelColumns {
		transpose(panels[first*b.Rows:], b.Bins[first*b.Rows:], b.Rows, min(panelColumns, len(g.columns)-first))
	}
	return all
}

// transpose converts from column-major to row-major order, four columns at a time.
func transpose(to, from []uint8, rows, width int) {
	c := 0
	for ; c+4 <= width; c += 4 {
		c0, c1, c2, c3 := from[c*rows:][:rows], from[(c+1)*rows:][:rows], from[(c+2)*rows:][:rows], from[(c+3)*rows:][:rows]
		for r := range c0 {
			at := r*width + c
			binary.LittleEndian.PutUint32(to[at:at+4], uint32(c0[r])|uint32(c1[r])<<8|uint32(c2[r])<<16|uint32(c3[r])<<24)
		}
	}
	for ; c < width; c++ {
		for r, bin := range from[c*rows:][:rows] {
			to[r*width+c] = bin
		}
	}
}

// view wraps the bytes in b.Bins as a binned, without copying. They normally come from grid.arrange. A dense block
// that is never used to build histograms needs no row-major copy, so its Bins may instead be in the table's plain
// column-major layout.
func (g *grid) view(b table.BinnedBlock) binned {
	if b.Starts != nil {
		return binned{cells: kernels.As[int32](kernels.Vector{Type: kernels.Int32, Bytes: b.Bins})}
	}
	n := b.Rows * len(g.columns)
	return binned{byColumn: b.Bins[:n], panels: b.Bins[n:]}
}

// cellsOf returns the histogram cell index of each stored value of a sparse row, in ascending order. row counts
// from the start of the run of blocks (see stretch) that contains b.
func (b *block) cellsOf(row uint32) []int32 {
	return b.cells[b.Starts[row-b.begin]:b.Starts[row-b.begin+1]]
}
