package hnsw

import "slices"

// samples is how many nodes Recall searches for.
const samples = 100

// Recall searches a finished graph for some of its nodes, each time as if that node weren't there.
// It counts the k nearest nodes of each, and those of them that were found. The counts are the share's.
func (g *Graph) Recall(k, effort int, share Share) (found, nearest int, err error) {
	order := g.order()
	k = min(k, len(order)-1)
	var mine []int32
	for i := len(order) - 1 - share.Rank; i >= max(len(order)-samples, 1); i -= share.Size {
		mine = append(mine, order[i])
	}
	// All samples pass over a few rows while these are in the cache.
	slices.Sort(order)
	s, exact := g.Searcher(), make([][]candidate, len(mine))
	for rows := range slices.Chunk(order, max(32<<10/g.vectors.Width, 4)) {
		for i, row := range mine {
			s.best = exact[i]
			s.consider(g.vectors.Row(int(row)), rows, k+1)
			exact[i] = s.best
		}
		if err := share.Err(); err != nil {
			return 0, 0, err
		}
	}
	s.best = nil
	for i, row := range mine {
		s.find(g.vectors.Row(int(row)), max(effort, k), row)
		bound := slices.DeleteFunc(exact[i], func(c candidate) bool { return c.row() == row })[k-1].gap()
		for _, c := range s.best[:k] {
			if c.gap() <= bound {
				found++
			}
		}
	}
	return found, k * len(mine), nil
}
