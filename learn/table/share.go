package table

import (
	"sort"

	"github.com/gorun-ml/gorun/worker"
)

// Share is this rank's blocks, in order. There may be none. It is collective.
func (t *Table) Share(s *worker.Session) ([]Block, error) {
	from, to := t.dealt(s.Rank(), s.Size()), t.dealt(s.Rank()+1, s.Size())
	var share []Block
	for part := sort.SearchInts(t.parts, from+1) - 1; t.parts[part] < to; part++ {
		blocks, err := t.load(part)
		if err != nil {
			return nil, err
		}
		for i, b := range blocks {
			if k := t.parts[part] + i; k >= from && k < to && b.Rows > 0 {
				share = append(share, b)
			}
		}
	}
	return share, nil
}

// dealt is a rank's first block: the one that begins nearest to an even division of the rows.
func (t *Table) dealt(rank, size int) int {
	even := int(int64(t.Rows()) * int64(rank) / int64(size))
	k := sort.SearchInts(t.firsts, even)
	if k > 0 && even-t.firsts[k-1] < t.firsts[k]-even {
		return k - 1
	}
	return k
}
