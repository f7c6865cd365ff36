package gemm

import (
	"fmt"
	"math"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// An Int8Matrix is a K × N matrix of weights that are quantized to 8 bits, for use as the right-hand side of
// multiplications. Each group of 32 consecutive elements of a column shares a bfloat16 scale, so an element takes
// 8.5 bits, and its error is at most 0.4% of the largest magnitude in its group. It is safe for concurrent use.
type Int8Matrix struct {
	k, n   int
	blocks []int8Block // for each panel of int8Cols columns, the blocks from top to bottom; padded with zeros
}

const (
	groupSize   = 32
	int8Cols    = 16   // columns of a panel: two vectors of sums
	int8Rows    = 4    // rows of A that the kernel multiplies at a time
	int8Streams = 4    // panels that the kernel multiplies at a time
	int8Ahead   = 1024 // prefetch distance in bytes
)

// An int8Block holds 32 rows × 16 columns of an Int8Matrix: the 8-bit values, and one bfloat16 scale per column.
// The elements of two consecutive rows are adjacent, because one instruction multiplies such pairs and adds the two
// products.
type int8Block struct {
	values [groupSize / 2][int8Cols][2]int8
	scales [int8Cols]uint16
}

// A group holds groupSize consecutive quantized values that share a scale. Element i represents values[i]·scale.
type group struct {
	values [groupSize]int16
	scale  float32
}

// An int8Tile holds the arguments and the result of the kernel for 8-bit weights. The kernel multiplies a few rows
// of A by a few panels (16 columns each) of the Int8Matrix B, and adds the products to sums. The assembly depends
// on the field offsets.
type int8Tile struct {
	a           *group
	b           *int8Block
	rows, depth int // depth is the number of groups in a row of A
	panels      int
	panelStep   int     // in bytes
	ahead       uintptr // address to prefetch for the first panel, which may be past the end of B
	aheadStep   int     // bytes per block
	sums        [int8Streams][int8Rows][int8Cols]float32
}

func groupsFor(k int) int { return (k + groupSize - 1) / groupSize }
func panelsFor(n int) int { return (n + int8Cols - 1) / int8Cols }

// panel returns the blocks, from top to bottom, of the int8Cols adjacent columns of m that include column j.
func (m *Int8Matrix) panel(j int) []int8Block {
	depth := groupsFor(m.k)
	return m.blocks[j/int8Cols*depth:][:depth]
}

// At returns the element in row i and column j.
func (m *Int8Matrix) At(i, j int) float32 {
	block, lane := &m.panel(j)[i/groupSize], j%int8Cols
	return float32(block.values[i%groupSize/2][lane][i%2]) * widened(block.scales[lane])
}

// Multiply computes c = a·m + bias on up to the given number of threads. a is M × K and c is M × N, both row-major
// without padding. bias has one value per column, or is nil. If M is 1, bias may be c, which adds to c.
//
// The rows of a are quantized to 16 bits in groups like those of m, and each group's products are summed exactly.
// A row's result is bit-identical regardless of the other rows and of the number of threads.
func (m *Int8Matrix) Multiply(w *Workspace, c, a, bias []float32, threads int) {
	fastest.multiplyInt8(w, m, c, a, bias, threads)
}

// An int8Product is a call of Int8Matrix.Multiply whose A has been quantized.
type int8Product struct {
	level   *level
	a       []group
	b       *Int8Matrix
	c, bias []float32
}

func (l *level) multiplyInt8(w *Workspace, m *Int8Matrix, c, a, bias []float32, threads int) {
	rows, depth := len(a)/m.k, groupsFor(m.k)
	if len(a) != rows*m.k || len(c) != rows*m.n || bias != nil && len(bias) != m.n {
		panic(fmt.Sprintf("gemm: a, c and bias have %d, %d and %d elements, which don't fit a %d × %d matrix", len(a), len(c), len(bias), m.k, m.n))
	}
	if len(w.groups) < rows*depth {
		w.groups = make([]group, rows*depth)
	}
	for i := range rows {
		l.quantize(w.groups[i*depth:][:depth], a[i*m.k:][:m.k], math.MaxInt16)
	}
	p := int8Product{l, w.groups[:rows*depth], m, c, bias}
	work := parallel.Products((rows + 3) * m.k * m.n / 2) // reading B takes as long as a few rows
	parallel.ForThreads(threads, panelsFor(m.n), work, p, int8Product.panels)
}

// panels computes the columns of C for the range [lo, hi) of B's panels, each of which is int8Cols columns wide. It
// splits the range into int8Streams parts and reads those side by side, because one core gets more memory bandwidth
// from several sequential streams.
func (p int8Product) panels(_ *parallel.Thread, lo, hi int) {
	const blockSize = int(unsafe.Sizeof(int8Block{}))
	n, depth := p.b.n, groupsFor(p.b.k)
	rows, run := len(p.a)/depth, (hi-lo+int8Streams-1)/int8Streams
	// The passes over a panel together prefetch one panel's worth of B, so that memory is read at a steady rate.
	passes, distance := (rows+int8Rows-1)/int8Rows, int8Ahead
	if passes > 1 {
		distance = depth * blockSize
	}
	t := int8Tile{depth: depth, panelStep: run * depth * blockSize, aheadStep: blockSize / max(passes, 1)}
	for first := lo; first < lo+run; first++ {
		t.b, t.panels = &p.b.blocks[first*depth], (hi-first+run-1)/run
		t.ahead = uintptr(unsafe.Pointer(t.b)) + uintptr(distance)
		for i := 0; i < rows; i += int8Rows {
			t.a, t.rows = &p.a[i*depth], min(int8Rows, rows-i)
			for s := range t.panels {
				var bias [int8Cols]float32
				if p.bias != nil {
					copy(bias[:], p.bias[(first+s*run)*int8Cols:])
				}
				for r := range t.rows {
					t.sums[s][r] = bias
				}
			}
			p.level.runInt8(&t)
			for s := range t.panels {
				for r := range t.rows {
					copy(p.c[(i+r)*n:][(first+s*run)*int8Cols:n], t.sums[s][r][:])
				}
			}
			t.ahead += uintptr(depth * t.aheadStep)
		}
	}
}

// plain is the pure Go version of the kernel for 8-bit weights. It adds the products that t describes to t.sums.
func (t *int8Tile) plain() {
	a := unsafe.Slice(t.a, t.rows*t.depth)
	for s := range t.panels {
		panel := unsafe.Slice((*int8Block)(unsafe.Add(unsafe.Pointer(t.b), s*t.panelStep)), t.depth)
		for at := range a {
			panel[at%t.depth].addProducts(&t.sums[s][at/t.depth], &a[at])
		}
	}
}

// addProducts adds to sums the dot product of g with each column of b.
func (b *int8Block) addProducts(sums *[int8Cols]float32, g *group) {
	for j := range sums {
		var sum int32
		for pair := range b.values {
			weights := &b.values[pair][j]
			sum += int32(g.values[2*pair])*int32(weights[0]) + int32(g.values[2*pair+1])*int32(weights[1])
		}
		sums[j] += float32(sum) * (g.scale * widened(b.scales[j]))
	}
}
