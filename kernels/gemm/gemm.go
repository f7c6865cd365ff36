// Package gemm multiplies matrices of single precision on one thread: the product that a
// training step is made of, for processors with AVX-512 or AVX2, and in Go for others.
//
// A product is cut into tiles whose sums stay in registers (Goto and van de Geijn, Anatomy
// of High-Performance Matrix Multiplication, 2008). Unlike there, A is packed only where it is
// large and transposed: a tile broadcasts its numbers from any stride. B is packed only where it is
// transposed, or where so many rows of C use it that packing is cheap beside them. A B of
// bfloat16 is widened as it is packed. Products of few rows read B where it lies (few.go).
//
// Results differ by rounding between instruction sets. Built with the tag openblas, larger
// products are left to that library.
package gemm

import "fmt"

// Product is C = Alpha·op(A)·op(B) + Beta·C + Bias, then ReLU if asked for. op(A) is M × K,
// op(B) is K × N, C is M × N; all lie row after row, LDA, LDB and LDC numbers apart. C must
// overlap neither A nor B nor Bias.
type Product struct {
	M, N, K        int
	TransA, TransB bool
	Alpha, Beta    float32 // with a Beta of 0, what C held is not read
	A, B, C        []float32
	LDA, LDB, LDC  int
	Bias           []float32 // one a column, or nil
	ReLU           bool
	B16            []uint16 // if not nil, it stands in the place of B: numbers of bfloat16
}

// Columns is the part of p that computes the columns of C from first up to end. Threads with a
// Workspace each may compute such parts, and the results are those of the whole.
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

// Workspace is the memory that products pack B into. It grows to what they need and is kept
// by the caller, for one product at a time. Its zero value is ready.
type Workspace struct {
	// BFloat16 lets a processor that is faster with it round the numbers of A and B to
	// bfloat16, which has 8 bits. Sums have those of float32.
	BFloat16 bool

	// FewRows is for products whose A mostly has few rows, as in generating text. A transposed B is
	// then read where it lies. A row's result is the same bits whichever rows are beside it.
	FewRows bool

	panel []float32
	a, b  []float32 // rounded, or widened
	sums  []float32

	gathered []float32 // a block of a transposed A
}

// Multiply computes p. It panics if a matrix doesn't fit into its slice.
func Multiply(w *Workspace, p Product) {
	if p.B16 == nil && !w.FewRows && (w.BFloat16 && multiplyPairs(w, &p) || delegate(&p)) {
		return
	}
	MultiplyUnaided(w, p)
}

// MultiplyUnaided is Multiply without the library that a build may have, to be compared with it.
func MultiplyUnaided(w *Workspace, p Product) { fastest.multiply(w, &p) }

// MultiplyBatch computes p for count matrices that lie stepA, stepB and stepC numbers apart,
// the first of which p describes. A step of 0 uses the same A or B for all.
func MultiplyBatch(w *Workspace, p Product, count, stepA, stepB, stepC int) {
	a, b, b16, c := p.A, p.B, p.B16, p.C
	for i := range count {
		p.A, p.C = a[i*stepA:], c[i*stepC:]
		if b16 != nil {
			p.B16 = b16[i*stepB:]
		} else {
			p.B = b[i*stepB:]
		}
		Multiply(w, p)
	}
}

// depth is how many numbers of a row of A a tile takes at most: so many rows of a panel of
// B stay in the second-level cache while all rows of A pass.
const depth = 384

// packFrom is how many times a panel of B must be used to be packed if it needn't be.
const packFrom = 6

// gatherFrom is how many columns of C must use a large transposed A for it to be copied. Where it lies,
// each number that a tile reads of a row is in another line of the cache, and often in another page.
const gatherFrom = 384

// blockBytes is how much of A passes all of B before the next: so much stays in the second-level cache,
// and a processor knows the places of its pages, and of those of C.
const blockBytes = 256 << 10

// multiply takes A block by block.
func (l *level) multiply(w *Workspace, p *Product) {
	p.check()
	if p.M == 0 || p.N == 0 {
		return
	}
	if p.K == 0 || p.Alpha == 0 {
		p.withoutProduct()
		return
	}
	if l.few(w, p) {
		return
	}
	block := blockBytes / 4 / min(depth, p.K) / l.rows * l.rows
	gather := p.TransA && p.M > block && p.N >= gatherFrom
	// Each block packs all of B again, which a small last one isn't worth.
	if p.TransA && !gather || p.M <= block+2*block/3 {
		block = p.M
	}
	for i := 0; i < p.M; i += block {
		part := *p
		part.M, part.C = min(block, p.M-i), p.C[i*p.LDC:]
		part.A = p.A[i:]
		if !p.TransA {
			part.A = p.A[i*p.LDA:]
		}
		l.block(w, &part, gather)
	}
}

// block takes B panel by panel, as wide as a tile, and all rows of A for each. With gather, it
// first copies a transposed A in the order in which tiles read it.
func (l *level) block(w *Workspace, p *Product, gather bool) {
	width := l.lanes * l.vectors
	pack := p.TransB || p.B16 != nil || p.M >= packFrom*l.rows && p.N > width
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
			for i := 0; i < p.M; i += l.rows {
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

// withoutProduct is what is left of p where nothing is multiplied.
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
			panic(fmt.Sprintf("gemm: rows of %s lie %d numbers apart and hold %d", name, ld, cols))
		}
		if rows > 0 && cols > 0 && has < (rows-1)*ld+cols {
			panic(fmt.Sprintf("gemm: %s has %d numbers, want %d", name, has, (rows-1)*ld+cols))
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
		panic(fmt.Sprintf("gemm: the bias has %d numbers, want %d", len(p.Bias), p.N))
	}
}

// Accelerated says whether this processor has assembly here. Where it hasn't, a general BLAS
// is faster.
func Accelerated() bool { return fastest.kind != portable }

// Rounds says whether Workspace.BFloat16 makes a difference to this processor.
func Rounds() bool { return paired != nil }
