package dgemm

import (
	"math"
	"math/bits"
)

// A tile holds the kernel arguments for computing a part of C that is small enough to be accumulated in registers.
// The assembly depends on the field offsets, which are those of gemm.tile. Strides are in bytes.
type tile struct {
	a, b, c, _         *float64
	rowStep, depthStep int // strides of A
	bStep, cStep       int // row strides of B and C
	depth, whole       int // whole is the number of depth steps that may read past the tile's last column
	rows, vectors      int
	ahead              uintptr   // prefetched during the first depth step; any address is allowed
	aheadStep          int       // added to ahead after each depth step
	mask               [8]uint64 // for the last vector: two bits per lane, or one word per lane on AVX2
	alpha, beta        float64
	cols               int
}

// A level holds the tile size and selects the kernels for one instruction set.
type level struct {
	name        string
	avx512      bool
	lanes       int // elements per vector, a power of two
	rows, width int // of the largest tile, in elements
}

// maxRows is the height of the largest tile of any level.
const maxRows = 8

// levels lists the instruction sets that this CPU supports, with the fastest last. It may be empty.
var levels = supported()

// wholeVectors returns n / l.lanes. A division instruction would take as long as a small tile.
func (l *level) wholeVectors(n int) int { return n >> bits.TrailingZeros(uint(l.lanes)) }

// setColumns sets the fields of t that depend on its width. t.depth and t.bStep must be set.
func (l *level) setColumns(t *tile, cols int) {
	t.cols, t.vectors = cols, l.wholeVectors(cols-1)+1
	rest := cols - (t.vectors-1)*l.lanes
	if l.avx512 {
		t.mask[0] = 1<<(2*rest) - 1
		return
	}
	clear(t.mask[:])
	for i := range rest {
		t.mask[i] = math.MaxUint64
	}
	switch {
	case rest == l.lanes:
		t.whole = t.depth
	case t.bStep >= 8*l.lanes:
		t.whole = t.depth - 1 // the next row follows
	default:
		t.whole = 0
	}
}
