package gemm

import (
	"fmt"
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/internal/sys/ram"
)

// A Quantizer creates the [Int8Matrix] values of one model. It places them next to each other, so that even small
// matrices are in huge pages, which are faster to read. The zero value is ready to use. It is not safe for concurrent
// use.
type Quantizer struct {
	Threads int // maximum number of threads; 0 means 1

	free []int8Block // the rest of the latest slab
	used int         // blocks so far
}

// maxSlab is the most blocks that a Quantizer allocates in advance: 68 MiB.
const maxSlab = 1 << 17

// Quantize returns the row-major matrix b in 8 bits. b is k × n, or n × k if transposed is set, and is not retained.
func (q *Quantizer) Quantize(b []float32, k, n int, transposed bool) *Int8Matrix {
	if k < 1 || n < 1 || len(b) != k*n {
		panic(fmt.Sprintf("gemm: %d elements are not a %d × %d matrix", len(b), k, n))
	}
	m := &Int8Matrix{k: k, n: n, blocks: q.allocate(panelsFor(n) * groupsFor(k))}
	parallel.ForThreads(q.Threads, panelsFor(n), parallel.Elements(4*len(b)), m, func(m *Int8Matrix, _ *parallel.Thread, lo, hi int) {
		column, groups := make([]float32, k), make([]group, groupsFor(k))
		for j := lo * int8Cols; j < min(hi*int8Cols, n); j++ {
			if transposed {
				column = b[j*k:][:k]
			} else {
				for i := range column {
					column[i] = b[i*n+j]
				}
			}
			fastest.quantize(groups, column, math.MaxInt8)
			m.setColumn(j, groups)
		}
	})
	return m
}

// allocate returns n zeroed blocks.
func (q *Quantizer) allocate(n int) []int8Block {
	if len(q.free) < n {
		q.free = make([]int8Block, max(n, min(q.used, maxSlab)))
		ram.UseHugePages(q.free)
	}
	blocks := q.free[:n:n]
	q.free, q.used = q.free[n:], q.used+n
	return blocks
}

func (m *Int8Matrix) setColumn(j int, groups []group) {
	panel, lane := m.panel(j), uint(j)%int8Cols
	for i := range panel {
		block, g := &panel[i], &groups[i]
		block.scales[lane] = uint16(math.Float32bits(g.scale) >> 16)
		for pair := range block.values {
			block.values[pair][lane] = [2]int8{int8(g.values[2*pair]), int8(g.values[2*pair+1])}
		}
	}
}

// minScale is the smallest scale of a group. It keeps the scale's inverse finite, and the product of two scales
// from being subnormal, which is slow.
const minScale = 0x1p-62

// quantize rounds x to groups of integers in [-limit, limit]. The last group is padded with zeros. Each scale is a
// bfloat16 value. A group that has a NaN or an infinity gets a scale that is not finite, so that products with it
// are not finite either.
func (l *level) quantize(dst []group, x []float32, limit float32) {
	whole := len(x) / groupSize
	if whole > 0 {
		l.quantizeWhole(dst[:whole], x, limit)
	}
	if rest := x[whole*groupSize:]; len(rest) > 0 {
		var padded [groupSize]float32
		copy(padded[:], rest)
		l.quantizeWhole(dst[whole:][:1], padded[:], limit)
	}
}

// plainQuantize is the pure Go version of quantizeWhole. It rounds each groupSize values of x to integers in
// [-limit, limit] with a shared scale, and stores them in one element of dst.
func plainQuantize(dst []group, x []float32, limit float32) {
	const sign, infinity, dropped = 1 << 31, 0x7f800000, 1<<16 - 1
	for i := range dst {
		g, values := &dst[i], x[i*groupSize:][:groupSize]
		var largest uint32 // as integers, magnitudes keep their order, and NaNs are above infinity
		for _, v := range values {
			largest = max(largest, math.Float32bits(v)&^sign)
		}
		scale := max(math.Float32frombits(min(largest, infinity))/limit, minScale)
		g.scale = math.Float32frombits((math.Float32bits(scale) + dropped) &^ dropped) // rounded up, so that no value exceeds limit
		inverse := 1 / g.scale
		for j, v := range values {
			g.values[j] = int16(math.RoundToEven(float64(v * inverse)))
		}
	}
}
