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
//
// It runs one step of the binary search for many values before the next step, so that their loads overlap.
func (e *search) bin(to []uint8, values []float32, stride int, none uint8) {
	var probes [256]probe
	for first := 0; first < len(to); first += len(probes) {
		some, values := probes[:min(len(probes), len(to)-first)], values[first*stride:]
		for i := range some {
			some[i] = probe{key: keyOf(values[i*stride])}
		}
		for step := uint32(128); step > 0; step /= 2 {
			e.narrow(some, step)
		}
		for i, p := range some {
			to[first+i] = uint8(p.bin)
			if missing(values[i*stride]) {
				to[first+i] = none
			}
		}
	}
}

// A probe is the state of the binary search for one value's bin.
type probe struct {
	key int32
	bin uint32 // not a byte, because loading a byte waits for the store to its neighbor on some CPUs
}

// narrow runs one step of the binary search for each probe. A key's bin is in [bin, bin+2·step) before, and in
// [bin, bin+step) afterwards.
//
//go:noinline
func (e *search) narrow(probes []probe, step uint32) {
	for i, p := range probes {
		probes[i].bin = p.bin | uint32((int64(e[uint8(p.bin+step-1)])-int64(p.key))>>63)&step
	}
}
