package gemm

import (
	"unsafe"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/vec"
)

// A product with few rows is limited by the time to read B from memory. These kernels therefore read B once, in
// place and in storage order, and prefetch at a steady rate. AVX2 is enough to saturate memory bandwidth. Only the
// dot products have an AVX-512 version, because they also serve an A with many rows (see Workspace.FewRows).

// A strip holds the arguments of the assembly kernels for products whose A has few rows. It covers up to stripRows
// rows of A and a part of B. The assembly depends on the field offsets. The fields named Step are strides in bytes.
type strip struct {
	a                       *float32
	b                       unsafe.Pointer
	sums                    *float32
	rowStep, bStep, sumStep int
	rows, depth, count      int
	ahead                   uintptr // address to prefetch, which may be past the end of B
	aheadStep               int
	half                    bool // B is bfloat16
}

const (
	stripRows    = 4
	stripVectors = 3
	stripLanes   = 8
	stripCols    = stripVectors * stripLanes

	fewRows    = 16             // up to this many rows, packing costs more than it saves
	largeB     = 1 << 21        // from this many elements, B is assumed not to be in cache
	smallB     = 1 << 14        // below this size, B is assumed to be in cache, even with Workspace.FewRows
	sweepDepth = 8              // rows of B that are read together
	sweepCols  = 32 * stripCols // columns whose sums fit the L1 cache
	dotCols    = 64 * stripVectors
	dotsAhead  = 4096 // bytes
)

// few computes p with the kernels for an A with few rows, which read B without packing it, if that is faster. It
// reports whether it did.
func (l *level) few(w *Workspace, p *Product) bool {
	switch {
	case p.TransA || p.Alpha != 1 || p.Beta != 0 && p.Beta != 1:
		return false
	case p.TransB && w.FewRows:
		parallel.For((p.N+stripCols-1)/stripCols, p.time(), job{Product: *p, l: l, w: w}, job.dotStrips)
		return true
	case p.TransB || l.kind != avx2 && l.kind != avx512 || p.M > fewRows || p.N < stripCols:
		return false
	case p.B16 == nil && (p.N*p.K < smallB || p.N*p.K < largeB && !w.FewRows): // tiles are faster if B is in cache
		return false
	}
	whole := p.N / stripCols * stripCols
	parallel.For(p.N/stripCols, p.time(), job{Product: *p, w: w}, job.sweepStrips)
	if whole < p.N {
		rest := p.Columns(whole, p.N)
		l.blocks(w, &rest)
	}
	return true
}

// start returns the initial kernel arguments for a product p whose A has few rows, and the size in bytes of an
// element of B. cols is the row stride of the buffer for the sums.
func (p *Product) start(cols int) (s strip, size int) {
	size = 4
	if p.B16 != nil {
		size = 2
	}
	return strip{rowStep: 4 * p.LDA, bStep: size * p.LDB, sumStep: 4 * cols, half: p.B16 != nil}, size
}

// address returns the address of element i of B.
func (p *Product) address(i int) unsafe.Pointer {
	if p.B16 != nil {
		return unsafe.Pointer(&p.B16[i])
	}
	return unsafe.Pointer(&p.B[i])
}

// sweep computes p for an A with few rows and a B that is not transposed, reading B in storage order. It adds in
// the same order as the tile kernels, so the results are bit-identical.
func sweep(w *Workspace, p *Product) {
	sums := grown(&w.sums, p.M*p.N)
	s, size := p.start(p.N)
	passes := (p.M + stripRows - 1) / stripRows
	s.count, s.aheadStep = p.N/stripCols, stripCols*size/passes
	together := sweepDepth
	if p.M == 1 && p.B16 == nil { // only memory limits this case, and fewer streams read it faster
		together /= 2
	}
	for from := 0; from < p.K; from += depth {
		to := min(from+depth, p.K)
		clear(sums)
		for k := from; k < to; k += together {
			s.b, s.depth = p.address(k*p.LDB), min(together, to-k)
			s.ahead = uintptr(s.b) + uintptr(together*s.bStep)
			for i := 0; i < p.M; i += stripRows {
				s.a, s.sums, s.rows = &p.A[i*p.LDA+k], &sums[i*p.N], min(stripRows, p.M-i)
				s.sweep()
			}
		}
		p.accumulate(sums, p.N, from == 0, to == p.K)
	}
}

// dots computes the product p when B is transposed, without packing B. Each element of C is then the dot product of
// a row of A and a row of B as it is stored.
func (l *level) dots(w *Workspace, p *Product) {
	block := max(stripRows, blockBytes/4/p.K/stripRows*stripRows)
	for i := 0; i < p.M; i += block {
		for j := 0; j < p.N; j += dotCols {
			part := p.Columns(j, min(j+dotCols, p.N))
			part.M, part.A, part.C = min(block, p.M-i), part.A[i*p.LDA:], part.C[i*p.LDC:]
			step := part.N + stripVectors // a strip stores four values
			sums, done := grown(&w.sums, part.M*step), 0
			if l.kind == portable || p.K < stripLanes {
				clear(sums)
			} else {
				done = l.vectorDots(&part, sums, step)
			}
			if done < p.K {
				part.plainDots(sums, step, done)
			}
			part.accumulate(sums, step, true, true)
		}
	}
}

// vectorDots sets sums to the dot products of the rows of A and of a transposed B, using assembly. It covers only
// whole SIMD vectors of the K dimension, and returns the number of elements covered.
func (l *level) vectorDots(p *Product, sums []float32, step int) int {
	s, size := p.start(step)
	passes := (p.M + stripRows - 1) / stripRows
	s.depth = p.K / stripLanes
	for j, cols := 0, 0; j < p.N; j += cols {
		switch {
		case p.N-j >= 2*stripVectors && l.kind >= avx512 && p.M >= stripRows: // fewer rows wait for memory
			cols = 2 * stripVectors
		case p.N-j >= stripVectors:
			cols = stripVectors
		default:
			cols, s.bStep = 1, 0
		}
		s.b, s.aheadStep = p.address(j*p.LDB), cols*stripLanes*size/passes
		s.ahead = uintptr(s.b) + uintptr(cols*s.bStep+dotsAhead)
		for i := 0; i < p.M; i += stripRows {
			s.a, s.sums, s.rows = &p.A[i*p.LDA], &sums[i*step+j], min(stripRows, p.M-i)
			if cols > stripVectors {
				s.wideDots()
			} else {
				s.dots()
			}
			s.ahead += uintptr(s.depth * s.aheadStep)
		}
	}
	return s.depth * stripLanes
}

// plainDots adds to sums, in pure Go, the part of the dot products that vectorDots did not cover: indices [from, K)
// of the K dimension.
func (p *Product) plainDots(sums []float32, step, from int) {
	for j := range p.N {
		for i := range p.M {
			a, sum := p.A[i*p.LDA:][from:p.K], sums[i*step+j]
			if p.B16 != nil {
				for k, b := range p.B16[j*p.LDB:][from:p.K] {
					sum += a[k] * widened(b)
				}
			} else {
				for k, b := range p.B[j*p.LDB:][from:p.K] {
					sum += a[k] * b
				}
			}
			sums[i*step+j] = sum
		}
	}
}

// accumulate adds to C the partial sums for one range of the K dimension. step is the row stride of sums. For the
// last range, it also applies the bias and ReLU.
func (p *Product) accumulate(sums []float32, step int, first, last bool) {
	for i := range p.M {
		c, row := p.C[i*p.LDC:][:p.N], sums[i*step:][:p.N]
		if first && p.Beta == 0 {
			copy(c, row)
		} else {
			vec.Add(c, c, row)
		}
		if last && p.Bias != nil {
			vec.Add(c, c, p.Bias[:p.N])
		}
	}
	if last {
		p.finish(nil)
	}
}

// grown returns n elements of *memory, which it reallocates if it is too short.
func grown(memory *[]float32, n int) []float32 {
	if len(*memory) < n {
		*memory = make([]float32, n)
	}
	return (*memory)[:n]
}
