// Package packed stores the right operand of a matrix multiplication in the order in which the kernels read it. A
// matrix that is used many times, such as a served model's weight, then doesn't need to be packed for every product.
//
// A packed K × N matrix has K·N elements. It is divided into bands of up to 768 rows, and each band into panels of up
// to 48 columns. Each panel is a contiguous row-major matrix, which package gemm reads in place while it prefetches
// the next one. The layout is the same on all CPUs.
package packed

import (
	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels/gemm"
)

// Width is the number of columns of every panel except the last one of a band.
const Width = 48

const (
	depth     = 768 // rows of a band; a multiple of gemm's own block depth, so that the sums are added in the same order
	blockRows = 144 // rows of A that stay in the L2 cache while a band passes by
)

// A Layout is the size of a packed matrix.
type Layout struct{ K, N int }

// Row returns the part of the packed matrix m that holds row k of the panel that starts at column j.
func (l Layout) Row(m []float32, k, j int) []float32 {
	top, cols := k/depth*depth, min(Width, l.N-j)
	return m[top*l.N+j*min(depth, l.K-top)+(k-top)*cols:][:cols]
}

// Pack stores b in m. b is K × N, or N × K if transposed is set.
func (l Layout) Pack(m, b []float32, transposed bool) {
	for j := 0; j < l.N; j += Width {
		for k := range l.K {
			row := l.Row(m, k, j)
			if !transposed {
				copy(row, b[k*l.N+j:])
				continue
			}
			for c := range row {
				row[c] = b[(j+c)*l.K+k]
			}
		}
	}
}

// Unpack is the inverse of Pack: it stores the packed matrix m in b.
func (l Layout) Unpack(b, m []float32, transposed bool) {
	rowStep, colStep := l.N, 1
	if transposed {
		rowStep, colStep = 1, l.K
	}
	for j := 0; j < l.N; j += Width {
		for k := range l.K {
			for c, v := range l.Row(m, k, j) {
				b[k*rowStep+(j+c)*colStep] = v
			}
		}
	}
}

// Multiply is like gemm.Multiply for a packed p.B, and gives the same bits. It ignores p.LDB. Neither operand may be
// transposed, and p.K must be positive.
func Multiply(w *gemm.Workspace, p gemm.Product) {
	blocks := (p.M + blockRows - 1) / blockRows
	j := job{Product: p, w: w, panels: (p.N + Width - 1) / Width}
	parallel.For(blocks*j.panels, parallel.Products(max(p.M, 4)*p.N*p.K), j, job.run)
}

// A job is a product whose C is divided among threads in parts of blockRows × Width, numbered row by row.
type job struct {
	gemm.Product
	w      *gemm.Workspace // the caller's
	panels int             // of a band
}

// run computes the parts [lo, hi) of C.
func (j job) run(t *parallel.Thread, lo, hi int) {
	for lo < hi {
		first := lo % j.panels
		n := min(hi-lo, j.panels-first)
		j.block(parallel.Scratch(t, j.w), lo/j.panels*blockRows, first*Width, min((first+n)*Width, j.N))
		lo += n
	}
}

// block computes columns [first, end) of the block of rows of C that starts at row i.
func (j *job) block(w *gemm.Workspace, i, first, end int) {
	p := gemm.Product{M: min(blockRows, j.M-i), Alpha: j.Alpha, Beta: j.Beta, LDA: j.LDA, LDC: j.LDC}
	for k := 0; k < j.K; k += depth {
		p.K, p.A = min(depth, j.K-k), j.A[i*j.LDA+k:]
		last := k+p.K == j.K
		for c := first; c < end; c += Width {
			p.N = min(Width, end-c)
			p.B, p.LDB, p.C = j.B[k*j.N+c*p.K:], p.N, j.C[i*j.LDC+c:]
			if last && j.Bias != nil {
				p.Bias = j.Bias[c:]
			}
			p.ReLU = last && j.ReLU
			gemm.MultiplyUnaided(w, p)
		}
		p.Beta = 1
	}
}
