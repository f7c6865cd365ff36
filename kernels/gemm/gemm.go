// Package gemm implements float32 matrix multiplication. It uses AVX-512 or AVX2 where available, and pure Go
// elsewhere. In a rank or a gorun command, a large product runs on several threads (see gorun's --threads flag). The
// result is the same for any number of threads.
//
// A product is divided into tiles whose sums stay in registers (Goto and van de Geijn, Anatomy of High-Performance
// Matrix Multiplication, 2008). Unlike in that paper, A is packed only if it is large and transposed, because a
// tile can broadcast its elements at any stride. B is packed only if it is transposed, or if enough rows of C use
// it to amortize the cost. A bfloat16 B is widened while it is packed. Products with few rows read B in place.
//
// Rounding differs between instruction sets. With the build tag openblas, large products use OpenBLAS.
package gemm

import (
	"fmt"
	"time"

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

	gathered []float32 // a block of a transposed A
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

// gatherFrom is the minimum number of columns of C for which a large transposed A is packed. Without packing,
// consecutive elements of a row of op(A) are in different cache lines, and often in different pages.
const gatherFrom = 384

// blockBytes is the size of one block of rows of A. Each block is multiplied by all of B before the next one
// starts. A block fits in the L2 cache, and the TLB can map both it and its rows of C.
const blockBytes = 256 << 10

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

// blocks computes p on one thread, one block of rows of A at a time.
func (l *level) blocks(w *Workspace, p *Product) {
	block := l.blockRows(p)
	gather := p.TransA && p.M > block && p.N >= gatherFrom
	// Each block packs all of B again, which is not worthwhile for a small last block.
	if p.TransA && !gather || p.M <= block+2*block/3 {
		block = p.M
	}
	for i := 0; i < p.M; i += block {
		part := p.rows(i, min(i+block, p.M))
		l.block(w, &part, gather)
	}
}

// block multiplies all rows of A by one tile-wide panel of B at a time. If gather is set, it first packs a
// transposed A in the order in which the tiles read it.
func (l *level) block(w *Workspace, p *Product, gather bool) {
	width := l.lanes * l.vectors
	pack := p.TransB || p.B16 != nil || p.M >= packFrom*l.rows && p.LDB > width
	if size := min(depth, p.K) * width; pack && len(w.panel) < size {
		w.panel = make([]float32, size)
	}
	t := tile{rowStep: p.LDA * 4, depthStep: 4, bStep: p.LDB * 4, cStep: p.LDC * 4, alpha: p.Alpha}
	if p.TransA {
		t.rowStep, t.depthStep = t.depthStep, t.rowStep
	}
	for k := 0; k < p.K; k += depth {
		t.depth = min(depth, p.K-k)
		t.beta = p.Beta
		if k > 0 {
			t.beta = 1
		}
		if gather {
			l.gather(w, p, k, t.depth)
			t.depthStep = 4 * l.rows
		}
		last := k+t.depth == p.K
		if last && p.ReLU {
			t.relu = 1
		}
		for j := 0; j < p.N; j += width {
			cols := min(width, p.N-j)
			l.columns(&t, cols)
			switch {
			case p.B16 != nil:
				l.packHalves(w, p, k, t.depth, j, cols)
			case pack:
				l.pack(w.panel, p, k, t.depth, j, cols)
			default:
				t.b = &p.B[k*p.LDB+j]
			}
			if pack {
				t.b, t.bStep = &w.panel[0], width*4
			}
			l.load(&t)
			if last && p.Bias != nil {
				t.bias = &p.Bias[j]
			}
			next := l.nextPanel(p, k, j)
			for i := 0; i < p.M; i += l.rows {
				next.prefetch(l)
				t.rows = min(l.rows, p.M-i)
				switch {
				case gather:
					t.a = &w.gathered[i*t.depth]
				case p.TransA:
					t.a = &p.A[k*p.LDA+i]
				default:
					t.a = &p.A[i*p.LDA+k]
				}
				t.c = &p.C[i*p.LDC+j]
				l.run(&t)
			}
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
