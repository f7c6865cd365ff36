// Package gemm implements float32 matrix multiplication. It uses AVX-512 or AVX2 where available, and pure Go
// elsewhere. In a rank or a gorun command, a large product runs on several threads (see gorun's --threads flag). The
// result is the same for any number of threads.
//
// A product is divided into tiles whose sums stay in registers (Goto and van de Geijn, Anatomy of High-Performance
// Matrix Multiplication, 2008). Unlike in that paper, A is packed only if it is large and transposed, because a
// tile can broadcast its elements at any stride. B is packed only if it is transposed, or if enough rows of C use
// it to amortize the cost. A bfloat16 B is widened while it is packed. Products with few rows read B in place.
//
// If B has at most 48 columns and no gaps between its rows, the elements that follow it in its slice are prefetched.
// Weights that are stored as a sequence of such panels are therefore read from memory without waiting or packing.
//
// Rounding differs between instruction sets. With the build tag openblas, large products use OpenBLAS, which
// computes each product on one thread, whatever --threads says.
package gemm

import (
	"fmt"
	"time"
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

// A Product describes C = Alpha·op(A)·op(B) + Beta·C + Bias, optionally followed by ReLU. op(A) is M × K, op(B) is
// K × N, and C is M × N. All matrices are row-major, with row strides LDA, LDB and LDC in elements. C must not
// overlap A, B or Bias.
type Product struct {
	M, N, K        int
	TransA, TransB bool
	Alpha, Beta    float32 // if Beta is 0, C is not read
	A, B, C        []float32
	LDA, LDB, LDC  int
	Bias           []float32 // one value per column, or nil
	ReLU           bool
	B16            []uint16 // if not nil, bfloat16 values that replace B
}

// Columns returns the part of p that computes columns [first, end) of C. Several goroutines, each with its own
// Workspace, can compute such parts and get the same result as the whole product.
func (p Product) Columns(first, end int) Product {
	at := first
	if p.TransB {
		at *= p.LDB
	}
	if p.B16 != nil {
		p.B16 = p.B16[at:]
	} else {
		p.B = p.B[at:]
	}
	if p.Bias != nil {
		p.Bias = p.Bias[first:]
	}
	p.N, p.C = end-first, p.C[first:]
	return p
}

// rows returns the part of p that computes rows [first, end) of C.
func (p Product) rows(first, end int) Product {
	at := first
	if !p.TransA {
		at *= p.LDA
	}
	p.M, p.A, p.C = end-first, p.A[at:], p.C[first*p.LDC:]
	return p
}

// A Workspace holds scratch memory for packing and grows as needed. Reuse it across calls, but for only one product
// at a time. The zero value is ready to use.
type Workspace struct {
	// BFloat16 allows A and B to be rounded to bfloat16 (8 significant bits) on CPUs where that is faster. Sums are
	// still accumulated in float32.
	BFloat16 bool

	// FewRows optimizes for an A that usually has few rows, as in text generation. A transposed B is then read in
	// place. Each row's result is bit-identical regardless of the other rows.
	FewRows bool

	panel []float32
	a, b  []float32 // rounded or widened operands
	sums  []float32

	gathered []float32 // a group of rows of a transposed A
	groups   []group   // A, quantized for an Int8Matrix
}

// Multiply computes the matrix multiplication p, with w as scratch memory. It panics if a matrix doesn't fit into
// its slice.
func Multiply(w *Workspace, p Product) {
	if p.B16 == nil && !w.FewRows && (w.BFloat16 && multiplyPairs(w, &p) || delegate(&p)) {
		return
	}
	MultiplyUnaided(w, p)
}

// MultiplyUnaided is like Multiply, but never uses a BLAS library. It exists for comparisons with that library.
func MultiplyUnaided(w *Workspace, p Product) { fastest.multiply(w, &p) }

// MultiplyBatch computes count products. p describes the first, and the matrices of the following products are
// stepA, stepB and stepC elements apart. A step of 0 reuses the same A or B.
func MultiplyBatch(w *Workspace, p Product, count, stepA, stepB, stepC int) {
	work := time.Duration(count) * p.time()
	overlap := stepC < (p.M-1)*p.LDC+p.N
	if overlap || count < parallel.Threads() {
		work = 0 // run the products in order, and divide each of them
	}
	parallel.For(count, work, job{Product: p, w: w, stepA: stepA, stepB: stepB, stepC: stepC}, job.batch)
}

// depth is the block size along the K dimension: the maximum number of elements that a tile reads from a row of A.
// A panel of B with that many rows stays in the L2 cache while all rows of A are processed.
const depth = 384

// packFrom is the minimum number of tiles that must read a panel of B for packing it to pay off. A transposed or
// bfloat16 B is packed regardless.
const packFrom = 6

// narrow is the largest row stride of a matrix that the tiles read as fast as a packed one. It is a multiple of
// the height and the width of every assembly tile.
const narrow = 48

// gatherFrom is the minimum number of columns of C for which a large transposed A is packed.
const gatherFrom = 384

// blockBytes is how much of one operand stays in the L2 cache while the other operand passes by.
const blockBytes = 256 << 10

// largeA is the number of bytes from which the part of A that multiplies a block is assumed not to stay in the L2 cache.
const largeA = blockBytes * 5 / 3

// multiply computes the matrix multiplication p.
func (l *level) multiply(w *Workspace, p *Product) {
	p.check()
	if p.M == 0 || p.N == 0 {
		return
	}
	if p.K == 0 || p.Alpha == 0 {
		p.withoutProduct()
		return
	}
	if !l.few(w, p) {
		l.tiles(w, p)
	}
}

// blockRows returns the number of rows of A that fill blockBytes.
func (l *level) blockRows(p *Product) int { return blockBytes / 4 / min(depth, p.K) / l.rows * l.rows }

// A block is the part of op(B) that is packed at a time: rows [k, k+depth) and columns [j, j+cols). It consists of
// panels, which are as wide as a tile.
type block struct {
	k, depth, j, cols int
	packed            []float32 // the panels, one after another; nil if B is read in place
}

// blocks computes p on one thread. It packs each element of B at most once.
//
// Normally a block is a single panel, which is multiplied by all rows of A. If A is too tall for the cache, a block
// has as many panels as fit the cache, and A passes by in groups of a few rows.
func (l *level) blocks(w *Workspace, p *Product) {
	width := l.lanes * l.vectors
	pack := p.TransB || p.B16 != nil || p.M >= packFrom*l.rows && p.LDB > max(width, narrow)
	cols, rows := width, p.M
	row := 4 * min(depth, p.K) // bytes of A for each row of C, and of B for each column
	tall := p.M*row > largeA && (!p.TransA || p.N >= gatherFrom)
	if tall {
		panels := (p.N + width - 1) / width
		parts := (p.N*row-1)/blockBytes + 1
		cols, rows = (panels+parts-1)/parts*width, narrow
	}
	for k := 0; k < p.K; k += depth {
		for j := 0; j < p.N; j += cols {
			b := block{k: k, depth: min(depth, p.K-k), j: j, cols: min(cols, p.N-j)}
			if pack {
				l.packBlock(w, p, &b)
			}
			for i := 0; i < p.M; i += rows {
				l.group(w, p, &b, i, min(i+rows, p.M), tall && p.TransA)
			}
		}
	}
}

// group multiplies rows [first, end) of op(A) by a block of B. If gather is set, it first packs those rows.
func (l *level) group(w *Workspace, p *Product, b *block, first, end int, gather bool) {
	t := tile{depth: b.depth, bStep: p.LDB * 4, cStep: p.LDC * 4, alpha: p.Alpha, beta: p.Beta}
	var a []float32
	switch {
	case gather:
		a, t.rowStep, t.depthStep = l.gather(w, p, b, first, end), 4, narrow*4
	case p.TransA:
		a, t.rowStep, t.depthStep = p.A[b.k*p.LDA+first:], 4, p.LDA*4
	default:
		a, t.rowStep, t.depthStep = p.A[first*p.LDA+b.k:], p.LDA*4, 4
	}
	if b.k > 0 {
		t.beta = 1
	}
	last := b.k+b.depth == p.K
	if last && p.ReLU {
		t.relu = 1
	}
	width := l.lanes * l.vectors
	next := l.lookahead(p, b, first, end)
	for j := b.j; j < b.j+b.cols; j += width {
		l.columns(&t, min(width, p.N-j))
		if b.packed != nil {
			t.b, t.bStep = &b.packed[(j-b.j)*b.depth], width*4
		} else {
			t.b = &p.B[b.k*p.LDB+j]
		}
		l.load(&t)
		t.ahead = uintptr(unsafe.Pointer(t.b)) // an unmapped address would cost a page table walk in each step
		if last && p.Bias != nil {
			t.bias = &p.Bias[j]
		}
		for i := first; i < end; i += l.rows {
			if next.step > 0 {
				next.prefetch(&t)
			}
			t.rows = min(l.rows, end-i)
			t.a, t.c = &a[(i-first)*t.rowStep/4], &p.C[i*p.LDC+j]
			l.run(&t)
		}
	}
}

// withoutProduct handles a p whose K or Alpha is 0, so that A and B contribute nothing. It computes C = Beta·C +
// Bias, followed by ReLU if that is set.
func (p *Product) withoutProduct() {
	for i := range p.M {
		row := p.C[i*p.LDC:][:p.N]
		for j, v := range row {
			if p.Beta == 0 {
				v = 0
			}
			v *= p.Beta
			if p.Bias != nil {
				v += p.Bias[j]
			}
			if p.ReLU && v < 0 {
				v = 0
			}
			row[j] = v
		}
	}
}

func (p *Product) check() {
	if p.M < 0 || p.N < 0 || p.K < 0 {
		panic(fmt.Sprintf("gemm: product of %d×%d by %d×%d: a dimension is negative", p.M, p.K, p.K, p.N))
	}
	fits := func(name string, has, ld, rows, cols int) {
		if ld < cols {
			panic(fmt.Sprintf("gemm: %s has a row stride of %d but %d columns", name, ld, cols))
		}
		if rows > 0 && cols > 0 && has < (rows-1)*ld+cols {
			panic(fmt.Sprintf("gemm: %s has %d elements, want %d", name, has, (rows-1)*ld+cols))
		}
	}
	turned := func(turned bool, rows, cols int) (int, int) {
		if turned {
			return cols, rows
		}
		return rows, cols
	}
	rows, cols := turned(p.TransA, p.M, p.K)
	fits("A", len(p.A), p.LDA, rows, cols)
	rows, cols = turned(p.TransB, p.K, p.N)
	if p.B16 != nil {
		fits("B16", len(p.B16), p.LDB, rows, cols)
	} else {
		fits("B", len(p.B), p.LDB, rows, cols)
	}
	fits("C", len(p.C), p.LDC, p.M, p.N)
	if p.Bias != nil && len(p.Bias) < p.N {
		panic(fmt.Sprintf("gemm: the bias has %d elements, want %d", len(p.Bias), p.N))
	}
}

// Accelerated reports whether the package has assembly kernels for this CPU. If not, a general BLAS library is
// faster.
func Accelerated() bool { return fastest.kind != portable }

// Rounds reports whether this CPU can multiply bfloat16 operands. If it can't, setting Workspace.BFloat16 has no
// effect.
func Rounds() bool { return paired != nil }
