package table

import (
	"math"
	"sync"

	"github.com/gorun-ml/gorun/worker"
)

// A BinnedBlock is a Block together with the histogram bin (see Bins) of each of its values.
type BinnedBlock struct {
	Block
	// Bins is column-major for a dense block: the bin of row i, column c is Bins[c*Rows+i]. For a sparse block it
	// is parallel to Values, and a value that is not stored is in Bin(c, 0).
	Bins []uint8
}

// Binned returns this rank's blocks, as Share does, together with the histogram bin of each value. The bins are
// cached on the host like the blocks. b must come from a table with the same columns. Binned is collective.
func (t *Table) Binned(s *worker.Session, b *Bins) ([]BinnedBlock, error) {
	return t.Arranged(s, b, "", func(in BinnedBlock) []uint8 { return in.Bins })
}

// Arranged is like [Table.Binned], for a training algorithm that needs the bins in its own memory layout. The
// function arrange converts one block's bins to that layout, and its result becomes the block's Bins field. arrange
// may be called concurrently. name is a cache key and must uniquely identify arrange.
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

// Folder returns a directory in which a learner may store files about the table. It is shared by all ranks on this
// host and lasts until the job ends. Folder returns "" for an in-memory table.
func (t *Table) Folder() string {
	if t.cache == nil {
		return ""
	}
	return t.cache.dir
}

// search holds a numeric column's bin edges as sortable integer keys (see keyOf), padded for a branchless binary
// search.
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

// bin looks up the histogram bin of every stride-th element of values and stores the bins in its first argument.
// The last argument is the bin to use for missing values.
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
