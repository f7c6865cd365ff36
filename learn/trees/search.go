package trees

import "sync"

// taskCells is roughly the number of histogram cells that one thread searches for splits in one task.
const taskCells = 4 << 10

// family is a pair of leaves for the histogram subtraction trick. The histogram of the leaf counted is built from
// its rows. Its sibling, which may be nil, starts with the parent's histogram and gets its own by subtracting that
// of counted.
type family struct{ counted, sibling *leaf }

// search builds the histograms of the given leaves and their siblings, and finds each leaf's best split over all
// ranks. It is collective.
func (g *grower) search(families []family) error {
	var leaves []*leaf
	for len(families) > 0 {
		batch := families[:min(len(families), g.exchange.batch)]
		families = families[len(batch):]
		counted := make([]*leaf, len(batch))
		for i, f := range batch {
			counted[i], leaves = f.counted, append(leaves, f.counted)
			if f.sibling != nil {
				leaves = append(leaves, f.sibling)
			}
			if f.counted.depth+1 < g.o.Depth {
				f.counted.kept = g.exchange.take()
			}
		}
		if err := g.count(counted); err != nil {
			return err
		}
		if err := g.exchange.reduce(len(batch)); err != nil {
			return err
		}
		if err := g.searchOwn(batch); err != nil {
			return err
		}
	}
	if err := g.exchange.agree(leaves); err != nil {
		return err
	}
	for _, l := range leaves {
		if l.best.gain == 0 || l.depth+1 >= g.o.Depth {
			g.exchange.release(l)
		}
	}
	return nil
}

// ownTasks divides the columns that this rank searches for splits into tasks for its threads. It returns the first
// column of each task, followed by the end of the last.
func (g *grower) ownTasks() []int {
	first, end := g.exchange.firstColumn[g.Rank()], g.exchange.firstColumn[g.Rank()+1]
	begins := []int{first}
	for c := first; c < end; c++ {
		if c+1 == end || g.grid.columns[c].end()-g.grid.columns[begins[len(begins)-1]].first >= taskCells {
			begins = append(begins, c+1)
		}
	}
	return begins
}

// searchOwn finds the best split of each leaf in batch among the columns that this rank owns. The batch's
// histograms must already have been reduce-scattered.
func (g *grower) searchOwn(batch []family) error {
	var mu sync.Mutex
	tasks := len(g.tasks) - 1
	look := func(l *leaf, part []int64, first, end int) {
		s := newSearcher(&g.rules, l)
		mu.Lock()
		// Use the best gain of other tasks as a threshold, lowered slightly so that an earlier column can still
		// tie.
		s.least = max(s.least, l.best.gain*(1-1e-9))
		mu.Unlock()
		g.searchColumns(&s, part, first, end)
		mu.Lock()
		l.best.consider(s.found)
		mu.Unlock()
	}
	return g.each(len(batch)*tasks, func(task, _ int) {
		f, first, end := batch[task/tasks], g.tasks[task%tasks], g.tasks[task%tasks+1]
		part := g.exchange.own(task/tasks, len(batch))
		for plane, total := range []int64{f.counted.cell, f.counted.rows}[:g.planes] {
			offset := plane*g.exchange.part - g.exchange.firstCell[g.Rank()]
			from, to := offset+g.grid.columns[first].first, offset+g.grid.columns[end-1].end()
			if g.rows.sparse {
				addZeros(part[from:to], g.grid.columns[first:end], total)
			}
			if f.counted.kept != nil {
				copy(f.counted.kept[from:], part[from:to])
			}
			if f.sibling != nil {
				subtract(f.sibling.kept[from:to], part[from:to])
			}
		}
		look(f.counted, part, first, end)
		if f.sibling != nil {
			look(f.sibling, f.sibling.kept, first, end)
		}
	})
}

func (g *grower) searchColumns(s *searcher, part []int64, first, end int) {
	if !g.divisible(s.leaf) {
		return
	}
	offset := g.exchange.firstCell[g.Rank()]
	for i := first; i < end; i++ {
		if g.leftOut != nil && g.leftOut[i] {
			continue
		}
		c := &g.grid.columns[i]
		cells := part[c.first-offset : c.end()-offset]
		if float64(uint32(s.cell-cells[c.zero])) < s.leastWeight { // as most columns of a sparse table
			continue
		}
		var counts []int64
		if g.planes == 2 {
			counts = part[g.exchange.part+c.first-offset:][:len(cells)]
		}
		if c.binOf != nil {
			s.categories(i, c, cells, counts)
		} else {
			s.numbers(i, c, cells, counts)
		}
	}
}

// addZeros completes a histogram of sparse rows, which skipped the zeros. It adds to each column's zero bin the
// difference between the node's total and the column's sum.
func addZeros(cells []int64, columns []column, total int64) {
	for i := range columns {
		c, rest := &columns[i], total
		for _, cell := range cells[:c.bins+1] {
			rest -= cell
		}
		cells[c.zero] += rest
		cells = cells[c.bins+1:]
	}
}

func subtract(from, cells []int64) {
	from = from[:len(cells)]
	for ; len(cells) >= 4 && len(from) >= 4; from, cells = from[4:], cells[4:] {
		from[0] -= cells[0]
		from[1] -= cells[1]
		from[2] -= cells[2]
		from[3] -= cells[3]
	}
	for i, cell := range cells {
		from[i] -= cell
	}
}
