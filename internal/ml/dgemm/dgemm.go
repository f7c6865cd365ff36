// Package dgemm implements float64 matrix multiplication with AVX-512 or AVX2. A large product runs on several threads
// (see gorun's --threads flag), and the result is the same for any number of threads.
//
// It is the float64 counterpart of kernels/gemm, and running go generate there also writes this package's assembly.
// It has no pure Go kernel: callers use a general BLAS library for the products that it declines.
package dgemm

import "github.com/gorun-ml/gorun/internal/sys/parallel"

// A Product describes C = Alpha·op(A)·op(B) + Beta·C. op(A) is M × K, op(B) is K × N, and C is M × N. All matrices
// are row-major, with row strides LDA, LDB and LDC in elements. C must not overlap A or B.
type Product struct {
	M, N, K        int
	TransA, TransB bool
	Alpha, Beta    float64 // if Beta is 0, C is not read
	A, B, C        []float64
	LDA, LDB, LDC  int
}

// A Workspace holds scratch memory for packing and grows as needed. Reuse it across calls, but for only one product
// at a time. The zero value is ready to use.
type Workspace struct{ a, b []float64 }

// Multiply computes p with w as scratch memory, and reports whether it did. It leaves C unchanged if this CPU has no
// kernel, if Alpha is 0, or if a matrix is empty or doesn't fit into its slice.
func Multiply(w *Workspace, p *Product) bool {
	if len(levels) == 0 || p.Alpha == 0 ||
		!fits(p.A, p.LDA, p.M, p.K, p.TransA) || !fits(p.B, p.LDB, p.K, p.N, p.TransB) || !fits(p.C, p.LDC, p.M, p.N, false) {
		return false
	}
	levels[len(levels)-1].multiply(w, p)
	return true
}

// fits reports whether x holds a nonempty matrix X for which op(X) is rows × cols.
func fits(x []float64, stride, rows, cols int, transposed bool) bool {
	if transposed {
		rows, cols = cols, rows
	}
	return rows > 0 && cols > 0 && stride >= cols && len(x) >= (rows-1)*stride+cols
}

// stridesA returns the distances in A between the rows and between the columns of op(A).
func (p *Product) stridesA() (row, col int) {
	if p.TransA {
		return 1, p.LDA
	}
	return p.LDA, 1
}

// A job holds the arguments of a product that is divided among threads.
type job struct {
	Product
	l     *level
	w     *Workspace // the caller's
	parts int
}

// partSize is the fewest rows or columns of C for which a thread gets more than one part. Each part reads all of one
// operand again.
const partSize = 192

// multiply divides the longer side of C among the threads. It never divides K, so each element of C is computed in
// the same way for any number of threads.
func (l *level) multiply(w *Workspace, p *Product) {
	threads := parallel.Threads()
	j := job{Product: *p, l: l, w: w, parts: threads}
	if p.M == 1 && p.TransB {
		// Cᵀ = B·op(A)ᵀ reads B in place. Packing B would take longer than the product.
		_, stride := p.stridesA()
		j.M, j.N, j.TransA, j.TransB = p.N, 1, false, false
		j.A, j.LDA, j.B, j.LDB, j.LDC = p.B, p.LDB, p.A, stride, 1
	}
	if j.N == 1 && j.TransB {
		j.TransB, j.LDB = false, 1 // a single row is also a contiguous column
	}
	if side := max(j.M, j.N); side > threads*partSize {
		j.parts = side / (threads * partSize) * threads
	}
	work := 2 * parallel.Products(max(j.M, 4)*max(j.N, 4)*j.K) // a vector has half as many elements as in float32
	parallel.For(j.parts, work, j, job.run)
}

// run computes the parts [lo, hi) of C, which consist of whole tiles.
func (j job) run(t *parallel.Thread, lo, hi int) {
	span := func(size, unit int) (first, end int) {
		if hi-lo == j.parts {
			return 0, size
		}
		tiles := divideUp(size, unit)
		return lo * tiles / j.parts * unit, min(hi*tiles/j.parts*unit, size)
	}
	r := region{bottom: j.M, right: j.N}
	if j.M >= j.N {
		r.top, r.bottom = span(j.M, j.l.rows)
	} else {
		r.left, r.right = span(j.N, j.l.width)
	}
	if r.top < r.bottom && r.left < r.right {
		j.l.blocks(parallel.Scratch(t, j.w), &j.Product, r)
	}
}

func divideUp(n, by int) int { return (n + by - 1) / by }
