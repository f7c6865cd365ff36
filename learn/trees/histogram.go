package trees

import (
	"encoding/binary"
	"sync"

	"github.com/gorun-ml/gorun/kernels"
)

const (
	// gatheredRows is the number of rows that are copied to a contiguous buffer before counting. Eight columns of
	// that buffer fit in the L1 cache along with their cells.
	gatheredRows = 1024
	// taskRows is about how many of a node's rows one thread counts at a time.
	taskRows = 32 << 10
)

// counter is one thread's scratch memory for building histograms. Its cells are 0 between tasks.
type counter struct {
	cells  [panelColumns / 8][8][256]int64
	bins   [panelColumns / 8][gatheredRows][8]uint8
	values [gatheredRows]int64
	sparse []int64 // the cells of all columns
}

// A job builds one portion of a node's histogram, which several threads may add to: one panel (group of columns) of
// one plane. Plane 0 sums the rows' gradients and hessians, and plane 1, if there is one, counts the rows.
type job struct {
	node, plane, panel int
	mu                 sync.Mutex
	begun              bool // its cells have been written, so later tasks must add to them
}

// count builds the histograms of the given nodes from this rank's rows, and writes them to the reduce-scatter
// buffer.
func (g *grower) count(nodes []*leaf) error {
	type task struct {
		*job
		first, end int // range of stretches
	}
	panels, least := (len(g.grid.columns)+panelColumns-1)/panelColumns, int64(taskRows)
	if g.rows.sparse {
		panels, least = 1, max(least, int64(g.grid.cells))
	}
	var tasks []task
	for i, n := range nodes {
		ends, rows := []int{0}, int64(0)
		for j, s := range n.spans {
			if rows >= least {
				ends, rows = append(ends, j), 0
			}
			rows += int64(s.end - s.begin)
		}
		ends = append(ends, len(n.spans))
		jobs := make([]job, g.planes*panels)
		for j := range jobs {
			jobs[j].node, jobs[j].plane, jobs[j].panel = i, j/panels, j%panels
			for k, end := range ends[1:] {
				tasks = append(tasks, task{&jobs[j], ends[k], end})
			}
		}
	}
	return g.each(len(tasks), func(i, thread int) {
		t := tasks[i]
		if g.counters[thread] == nil {
			g.counters[thread] = new(counter)
		}
		c, stretches, spans := g.counters[thread], g.rows.stretches[t.first:t.end], nodes[t.node].spans[t.first:t.end]
		if g.rows.sparse {
			g.countSparse(c, t.job, stretches, spans, len(nodes))
		} else {
			g.countDense(c, t.job, stretches, spans, len(nodes))
		}
	})
}

// hand adds one thread's partial histogram (cells) to a region of the reduce-scatter buffer (to), and then clears
// the partial histogram. The caller must hold j.mu.
func (j *job) hand(to, cells []int64) {
	if j.begun {
		kernels.Fold(kernels.Sum, kernels.Int64, kernels.Of(to[:len(cells)]).Bytes, kernels.Of(cells).Bytes)
	} else {
		copy(to, cells)
	}
	clear(cells)
}

func (g *grower) countDense(c *counter, j *job, stretches []stretch, spans []span, batch int) {
	first := j.panel * panelColumns
	columns := g.grid.columns[first:min(first+panelColumns, len(g.grid.columns))]
	held := 0
	for i := range stretches {
		s := &stretches[i]
		order := s.order[spans[i].begin:spans[i].end]
		for k := 0; len(order) > 0; {
			b := &s.blocks[k]
			if order[0] >= b.end {
				k++
				continue
			}
			panel, values := b.panels[first*b.Rows:], b.pairs[g.output*b.Rows:][:b.Rows]
			n, _ := fetch(order[:min(len(order), gatheredRows-held)], b.begin, panel, len(columns), values)
			c.gather(held, order[:n], b.begin, panel, len(columns), values)
			if order, held = order[n:], held+n; held == gatheredRows {
				c.add(held, len(columns), j.plane)
				held = 0
			}
		}
	}
	c.add(held, len(columns), j.plane)

	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range columns {
		column := &columns[i]
		owner := g.exchange.owner(first + i)
		to := g.exchange.cells(owner, j.node, batch, j.plane)[column.first-g.exchange.firstCell[owner]:]
		j.hand(to, c.cells[i/8][i%8][:column.bins+1])
	}
	for i := len(columns); i%4 != 0; i++ { // these have counted bytes of the next row
		clear(c.cells[i/8][i%8][:])
	}
	j.begun = true
}

// fetch prefetches the bins (panel) and gradients (values) of one block's rows into the CPU cache. order lists row
// numbers, and begin is the number of the block's first row. fetch returns how many leading rows of order belong to
// the block. Its loop is short enough for the CPU to overlap many cache misses. The result sum only keeps the loads
// from being optimized away.
//
//go:noinline
func fetch(order []uint32, begin uint32, panel []uint8, width int, values []int64) (n int, sum int64) {
	for i, row := range order {
		r := int(row - begin)
		if r >= len(values) {
			return i, sum
		}
		sum += int64(panel[r*width+panelColumns/2]) + values[r]
	}
	return len(order), sum
}

// gather copies the bins and quantized gradients of the rows listed in order to the counter's contiguous buffer,
// starting at position at. panel holds the bins of width columns in row-major order.
//
// The race detector would spend much of a test in gather, addEight and addFour. It can skip them, because it sees the
// same rows in fetch and the same counter in job.hand.
//
//go:noinline
//go:norace
func (c *counter) gather(at int, order []uint32, begin uint32, panel []uint8, width int, values []int64) {
	le := binary.LittleEndian
	for i, row := range order {
		r, to := int(row-begin), (at+i)&(gatheredRows-1)
		from := (*[panelColumns]uint8)(panel[r*width : r*width+panelColumns])
		c.values[to] = values[r]
		le.PutUint64(c.bins[0][to][:], le.Uint64(from[0:]))
		le.PutUint64(c.bins[1][to][:], le.Uint64(from[8:]))
		le.PutUint64(c.bins[2][to][:], le.Uint64(from[16:]))
		le.PutUint64(c.bins[3][to][:], le.Uint64(from[24:]))
	}
}

// add accumulates the first n rows in the counter's buffer into its histograms for width columns. Plane 1 counts
// rows instead of summing gradients.
func (c *counter) add(n, width, plane int) {
	values := c.values[:n]
	if plane == 1 {
		for i := range values {
			values[i] = 1
		}
	}
	for i := 0; 8*i < width; i++ {
		if width-8*i > 4 {
			addEight(&c.cells[i], c.bins[i][:n], values)
		} else {
			addFour(&c.cells[i], c.bins[i][:n], values)
		}
	}
}

// addEight adds each row's packed gradient and hessian to the histograms of eight columns. It is the hot loop of
// training: one load and one add to memory per table value.
//
//go:noinline
//go:norace
func addEight(cells *[8][256]int64, bins [][8]uint8, values []int64) {
	bins = bins[:len(values)]
	for i, v := range values {
		b := &bins[i]
		cells[0][b[0]] += v
		cells[1][b[1]] += v
		cells[2][b[2]] += v
		cells[3][b[3]] += v
		cells[4][b[4]] += v
		cells[5][b[5]] += v
		cells[6][b[6]] += v
		cells[7][b[7]] += v
	}
}

//go:noinline
//go:norace
func addFour(cells *[8][256]int64, bins [][8]uint8, values []int64) {
	bins = bins[:len(values)]
	for i, v := range values {
		b := &bins[i]
		cells[0][b[0]] += v
		cells[1][b[1]] += v
		cells[2][b[2]] += v
		cells[3][b[3]] += v
	}
}

// countSparse builds a node's histogram from sparse rows and adds it to the reduce-scatter buffer. It skips the
// zeros, whose cell the split search derives from the node's total.
func (g *grower) countSparse(c *counter, j *job, stretches []stretch, spans []span, batch int) {
	if c.sparse == nil {
		c.sparse = make([]int64, g.grid.cells)
	}
	cells := c.sparse
	for i := range stretches {
		s, k := &stretches[i], 0
		for _, row := range s.order[spans[i].begin:spans[i].end] {
			for row >= s.blocks[k].end {
				k++
			}
			b, v := &s.blocks[k], int64(1)
			if j.plane == 0 {
				v = b.pairs[g.output*b.Rows+int(row-b.begin)]
			}
			for _, cell := range b.cellsOf(row) {
				cells[cell] += v
			}
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	x := g.exchange
	for owner := range g.Size() {
		j.hand(x.cells(owner, j.node, batch, j.plane), cells[x.firstCell[owner]:x.firstCell[owner+1]])
	}
	j.begun = true
}
