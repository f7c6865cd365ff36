package hnsw

import "slices"

// samples is how many nodes Recall searches for.
const samples = 100

// Recall measures the search quality of a fully built graph. For each node in a sample, it searches for the k
// nearest other nodes with a candidate list of size effort (HNSW's ef), and compares the result with an exact
// search. The recall is found/nearest: the number of true neighbors found, over the number of true neighbors. The
// sample is divided among the ranks, and both counts cover only this rank's part.
func (g *Graph) Recall(k, effort int, share Share) (found, nearest int, err error) {
	order := g.order()
	k = min(k, len(order)-1)
	var mine []int32
	for i := len(order) - 1 - share.Rank; i >= max(len(order)-samples, 1); i -= share.Size {
		mine = append(mine, order[i])
	}
	// Compare all samples with a chunk of rows while the chunk is in the CPU cache.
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
