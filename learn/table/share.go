package table

import (
	"sort"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
)

// Share returns this rank's blocks, in order. There may be none. Blocks of a file-backed table are memory-mapped
// from a cache on this host and are valid until worker.Run returns. Share is collective, and returns the same error
// on all ranks.
func (t *Table) Share(s *worker.Session) ([]Block, error) {
	return shareOf(s, t, "preparing rows", t.load)
}

// shareOf returns one T for each non-empty block that is assigned to this rank. It calls load, in parallel, for
// each part (cached run of blocks) of t that contains such blocks. load must return one T per block of the part.
// The argument what is the label for progress messages. shareOf is collective.
func shareOf[T any](s *worker.Session, t *Table, what string, load func(part int) ([]T, error)) ([]T, error) {
	from, to := t.dealt(s.Rank(), s.Size()), t.dealt(s.Rank()+1, s.Size())
	first, end := 0, 0
	if from < to {
		first, end = sort.SearchInts(t.parts, from+1)-1, sort.SearchInts(t.parts, to)
	}
	parts := make([][]T, end-first)
	err := together(s, what, first, end, parallel.Threads(), func(_, part int) (err error) {
		parts[part-first], err = load(part)
		return err
	})
	if err != nil {
		return nil, err
	}
	var share []T
	for part, blocks := range parts {
		for i, b := range blocks {
			if k := t.parts[first+part] + i; k >= from && k < to && t.firsts[k+1] > t.firsts[k] {
				share = append(share, b)
			}
		}
	}
	return share, nil
}

// dealt returns the index of the first block that is assigned to a rank, in a world of size ranks. It is the block
// that starts closest to an even division of the rows.
func (t *Table) dealt(rank, size int) int {
	even := int(int64(t.Rows()) * int64(rank) / int64(size))
	k := sort.SearchInts(t.firsts, even)
	if k > 0 && even-t.firsts[k-1] < t.firsts[k]-even {
		return k - 1
	}
	return k
}

// blockArrays is the number of byte arrays that represent a Block in the cache, one per slice field.
const blockArrays = 7

// arrays returns the raw bytes of each of b's slices, without copying.
func (b Block) arrays() [][]byte {
	return [][]byte{
		kernels.Of(b.Dense).Bytes, kernels.Of(b.Starts).Bytes, kernels.Of(b.Index).Bytes, kernels.Of(b.Values).Bytes,
		kernels.Of(b.Target).Bytes, kernels.Of(b.Weight).Bytes, kernels.Of(b.Group).Bytes,
	}
}

// blockOf returns a Block whose slices share memory with the byte arrays a. It is the inverse of Block.arrays.
func blockOf(a [][]byte) Block {
	return Block{
		Dense: as[float32](a[0]), Starts: as[int32](a[1]), Index: as[int32](a[2]), Values: as[float32](a[3]),
		Target: as[float32](a[4]), Weight: as[float32](a[5]), Group: as[int32](a[6]),
	}
}

// view returns the blocks of one part of t (see Table.parts). They share memory with arrays, the part's cached
// bytes.
func (t *Table) view(part int, arrays [][]byte) []Block {
	blocks := make([]Block, len(arrays)/blockArrays)
	for i := range blocks {
		b, k := blockOf(arrays[i*blockArrays:]), t.parts[part]+i
		b.First, b.Rows = t.firsts[k], t.firsts[k+1]-t.firsts[k]
		b.Dense = within(b.Dense, 0, b.Rows*len(t.columns)) // dropped columns leave unused space at the end
		blocks[i] = b
	}
	return blocks
}

// as reinterprets aligned bytes as a slice of T. It returns nil if b is empty.
func as[T float32 | int32](b []byte) []T {
	if len(b) == 0 {
		return nil
	}
	return unsafe.Slice((*T)(unsafe.Pointer(unsafe.SliceData(b))), len(b)/4)
}
