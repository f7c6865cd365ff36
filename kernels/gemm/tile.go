package gemm

import (
	"math"
	"unsafe"
)

// A tile holds the kernel arguments for computing one block of C, which is small enough to be accumulated in
// registers. The assembly depends on the field offsets. Strides are in bytes.
type tile struct {
	a, b, c, bias      *float32
	rowStep, depthStep int // strides of A
	bStep, cStep       int // row strides of B and C
	depth, whole       int // whole is the number of depth steps that may read past the tile's last column
	rows, vectors      int
	ahead              uintptr   // prefetched during the first depth step; any address is allowed
	aheadStep          int       // added to ahead after each depth step
	mask               [8]uint64 // for the last vector: one bit per lane, or one word per lane on AVX2
	alpha, beta        float32
	relu               uint32
	cols               int
}

// A level holds the tile size and selects the kernels for one instruction set.
type level struct {
	name          string
	lanes         int // elements per vector
	rows, vectors int // of the largest tile
	kind          int
}

const (
	portable = iota
	avx2
	avx512
	bfloat16 // bfloat16 pairs, with AVX-512
)

// levels lists the kernel implementations (one per instruction set) that this CPU supports, with the fastest last.
var levels = supported()

var fastest = levels[len(levels)-1]

// columns sets tile t to a width of cols columns, including its number of vectors and the mask for the last one.
func (l *level) columns(t *tile, cols int) {
	t.cols = cols
	t.vectors = (cols + l.lanes - 1) / l.lanes
	rest := cols - (t.vectors-1)*l.lanes
	if l.kind == avx2 {
		words := (*[8]uint32)(unsafe.Pointer(&t.mask))
		for i := range words {
			words[i] = 0
			if i < rest {
				words[i] = math.MaxUint32
			}
		}
		return
	}
	t.mask[0] = 1<<rest - 1
}

// load sets t.whole, the number of rows of B that the tile kernel may read with unmasked loads. The lanes past the
// last column are ignored, but must be readable.
func (l *level) load(t *tile) {
	switch {
	case t.cols == t.vectors*l.lanes:
		t.whole = t.depth
	case t.bStep >= 4*l.lanes:
		t.whole = t.depth - 1 // the next row follows
	default:
		t.whole = 0
	}
}

// plain computes one tile of C in pure Go.
func (t *tile) plain() {
	at := func(p *float32, bytes int) *float32 { return (*float32)(unsafe.Add(unsafe.Pointer(p), bytes)) }
	var sums [portableCols]float32
	for r := range t.rows {
		sums := sums[:t.cols]
		clear(sums)
		for k := range t.depth {
			a := *at(t.a, r*t.rowStep+k*t.depthStep)
			for j, b := range unsafe.Slice(at(t.b, k*t.bStep), t.cols) {
				sums[j] += a * b
			}
		}
		for j, c := range unsafe.Slice(at(t.c, r*t.cStep), t.cols) {
			v := t.alpha * sums[j]
			if t.beta != 0 {
				v += t.beta * c
			}
			if t.bias != nil {
				v += *at(t.bias, 4*j)
			}
			if t.relu != 0 && v < 0 {
				v = 0
			}
			*at(t.c, r*t.cStep+4*j) = v
		}
	}
}

// portableCols is the tile width of the pure Go kernel. Its sums fit the L1 cache.
const portableCols = 128

var inGo = &level{name: "portable", lanes: portableCols, rows: 4, vectors: 1, kind: portable}
