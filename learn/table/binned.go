package table

import (
	"math"
	"sync"

	"github.com/gorun-ml/gorun/worker"
)

// BinnedBlock is a block with the bin of each of its values.
type BinnedBlock struct {
	Block
	// Bins of a dense block lie column after column: row i has Bins[c*Rows+i]. Those of a sparse block
	// lie as its Values do, and a value that is absent is in Bin(c, 0).
	Bins []uint8
}

// Binned is the blocks of Share with their bins, which are cached as those are. b is of a table with the
// same columns. Binned is collective.
func (t *Table) Binned(s *worker.Session, b *Bins) ([]BinnedBlock, error) {
	return t.Arranged(s, b, "", func(in BinnedBlock) []uint8 { return in.Bins })
}

// Arranged is Binned for a learner with a layout of its own: Bins are what arrange makes of a block.
// It may be called concurrently, and name must tell it from every other function.
func (t *Table) Arranged(s *worker.Session, b *Bins, name string, arrange func(BinnedBlock) []uint8) ([]BinnedBlock, error) {
	searches := sync.OnceValue(b.searches)
	made := t.made(t.id+"-"+digest(name, checksumOf(b.encode())), 1, func(in Block, _ int) ([][]byte, error) {
		out := make([]uint8, len(in.Dense)+len(in.Values))
		for k, c := range in.Index {
			out[k] = b.Bin(int(c), in.Values[k])
		}
		for c := 0; in.Dense != nil && c < len(t.columns); c++ {
			to := out[c*in.Rows:][:in.Rows]
			if b.Edges[c] != nil {
				searches()[c].bin(to, in.Dense[c:], len(t.columns), uint8(b.Counts[c]))
				continue
			}
			for i := range to {
				to[i] = b.Bin(c, in.Dense[i*len(t.columns)+c])
			}
		}
		return [][]byte{arrange(BinnedBlock{in, out})}, nil
	})
	return shareOf(s, t, "binning rows", func(part int) ([]BinnedBlock, error) {
		blocks, err := t.load(part)
		if err != nil {
			return nil, err
		}
		bins, err := made(part)
		if err != nil {
			return nil, err
		}
		binned := make([]BinnedBlock, len(blocks))
		for i := range binned {
			binned[i] = BinnedBlock{blocks[i], bins[i]}
		}
		return binned, nil
	})
}

// Folder is where a learner may keep files about the table, for all ranks of this host, until the job
// ends. It is empty for a table in memory.
func (t *Table) Folder() string {
	if t.cache == nil {
		return ""
	}
	return t.cache.dir
}

// search is the keys of a column's edges, filled up for a binary search without branches.
type search [256]int32

func (b *Bins) searches() []search {
	all := make([]search, len(b.Edges))
	for c, edges := range b.Edges {
		for i := range all[c] {
			all[c][i] = math.MaxInt32
			if i < len(edges) {
				all[c][i] = keyOf(edges[i])
			}
		}
	}
	return all
}

// bin finds the bins of values that lie so far apart.
func (e *search) bin(to []uint8, values []float32, stride int, none uint8) {
	for i := range to {
		v := values[i*stride]
		key := int64(keyOf(v))
		at := uint8((int64(e[127])-key)>>63) & 128
		at |= uint8((int64(e[at|63])-key)>>63) & 64
		at |= uint8((int64(e[at|31])-key)>>63) & 32
		at |= uint8((int64(e[at|15])-key)>>63) & 16
		at |= uint8((int64(e[at|7])-key)>>63) & 8
		at |= uint8((int64(e[at|3])-key)>>63) & 4
		at |= uint8((int64(e[at|1])-key)>>63) & 2
		at |= uint8((int64(e[at])-key)>>63) & 1
		if missing(v) {
			at = none
		}
		to[i] = at
	}
}
