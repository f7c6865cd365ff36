package conv

import (
	"math"
	"unsafe"
)

// maxVectors is the maximum number of SIMD vectors of pixels in a tile, for any instruction set.
const maxVectors = 3

// A tile holds the kernel's arguments for a part of the result whose sums fit in registers. Each of its few rows is
// a result channel, and its columns are a few SIMD vectors of pixels. The assembly depends on the field offsets.
type tile struct {
	a             *float32 // weights, one per row
	b, c          [maxVectors]*float32
	table         *entry
	depth         int
	rows, vectors int
	cStep         int // row stride in bytes
	bias          *float32
	accumulate    flag
	relu          flag
	masks         [maxVectors]mask // the lanes to store
}

// A flag is a boolean for the assembly kernels: 0 or 1.
type flag uint64

func flagOf(b bool) flag {
	if b {
		return 1
	}
	return 0
}

// A mask selects the SIMD lanes that a kernel loads or stores. It has one bit per lane on AVX-512, and otherwise
// one 32-bit word per lane.
type mask [8]uint32

// A filterTile holds the kernel's arguments for a small part of the filter gradient. Each of its few rows is a
// filter element, and its columns are a few SIMD vectors of output channels.
type filterTile struct {
	x             [6]*float32 // the first pixel of each row
	g, c          *float32
	table         *int32 // byte offset of each pixel from x
	depth         int    // pixels
	rows, vectors int
	gStep, cStep  int // pixel stride of g and row stride of c
	fresh         flag
}

// A square holds the arguments of the assembly kernel that transposes one small block of a matrix.
type square struct {
	from, to         *float32
	fromStep, toStep int // in bytes
	rows, cols       int // of from
	load, store      mask
}

// A level holds the tile sizes and selects the kernels for one instruction set.
type level struct {
	name          string
	lanes         int // elements per vector
	rows, vectors int // of the largest tile
	filter        struct{ rows, vectors int }
	kind          int
}

const (
	portable = iota
	avx2
	avx512
)

// levels lists the kernel implementations (one per instruction set) that this CPU supports, with the fastest last.
var levels = supported()

var fastest = levels[len(levels)-1]

var inGo = &level{name: "portable", lanes: portableLanes, rows: 4, vectors: 1, filter: struct{ rows, vectors int }{4, 1}, kind: portable}

// portableLanes is the vector width of the pure Go kernels.
const portableLanes = 8

// setMask sets m to select the first n SIMD lanes, in the format of l's instruction set.
func (l *level) setMask(m *mask, n int) {
	if l.kind == avx512 {
		m[0] = 1<<n - 1
		return
	}
	for i := range m {
		m[i] = 0
		if i < n {
			m[i] = math.MaxUint32
		}
	}
}

func at[T any](p *T, bytes int) *T { return (*T)(unsafe.Add(unsafe.Pointer(p), bytes)) }

// plain computes one tile of a convolution in pure Go.
func (t *tile) plain() {
	table := unsafe.Slice(t.table, t.depth)
	for r := range t.rows {
		for v := range t.vectors {
			var sums [portableLanes]float32
			for _, e := range table {
				weight := *at(t.a, int(e.weight)+4*r)
				pixels := (*[portableLanes]float32)(unsafe.Pointer(at(t.b[v], int(e.source))))
				for i, x := range pixels {
					sums[i] += weight * x
				}
			}
			for i, sum := range sums {
				if t.masks[v][i] == 0 {
					continue
				}
				c := at(t.c[v], r*t.cStep+4*i)
				if t.accumulate != 0 {
					sum += *c
				}
				if t.bias != nil {
					sum += *at(t.bias, 4*r)
				}
				if t.relu != 0 && sum < 0 {
					sum = 0
				}
				*c = sum
			}
		}
	}
}

// plain computes one tile of the filter gradient in pure Go.
func (t *filterTile) plain() {
	table := unsafe.Slice(t.table, t.depth)
	for r := range t.rows {
		for v := range t.vectors {
			c := (*[portableLanes]float32)(unsafe.Pointer(at(t.c, r*t.cStep+v*portableLanes*4)))
			var sums [portableLanes]float32
			if t.fresh == 0 {
				sums = *c
			}
			for p, place := range table {
				x := *at(t.x[r], int(place))
				g := (*[portableLanes]float32)(unsafe.Pointer(at(t.g, p*t.gStep+v*portableLanes*4)))
				for i := range sums {
					sums[i] += x * g[i]
				}
			}
			*c = sums
		}
	}
}
