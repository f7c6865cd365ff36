package optimizer

import (
	"slices"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/kernels/optim"
)

// newtonSchulz orthogonalizes matrices approximately. For an n × m matrix X with n <= m, one iteration computes:
//
//	R = X·Xᵀ
//	Z = a·I + b·R + c·R²
//	X = Z·X
//
// The next R is Z·R·Z, so several iterations can run on n × n matrices alone, and X is multiplied once by the product
// Q of their Zs. All of these matrices are polynomials of the first R. They are therefore symmetric, and only half of
// each is computed. Five iterations take 6n²m + 14n³ flops, instead of 20n²m + 10n³.
//
// The zero value is ready to use. Its memory grows to fit the largest matrix.
type newtonSchulz struct {
	n, stride  int       // the size and the row stride of the symmetric matrices
	r, z, q, t []float32 // t is scratch
	copied     []float32 // of X
	squares    optim.Squares
	work       workspace
}

// workspace is the scratch memory for the matrix multiplications of Newton-Schulz. It is a distinct type so that
// helper threads, which keep scratch memory by type, don't reuse the model's workspace, which may be set to round
// to bfloat16.
type workspace struct{ gemm.Workspace }

// restartEvery is the number of Newton-Schulz iterations after which the Gram matrix R = X·Xᵀ is recomputed from
// the matrix X. Each iteration multiplies the rounding errors in R's small eigenvalues by the square of the first
// coefficient, which is about 12.
const restartEvery = 3

// run divides the rows × cols matrix x by its Frobenius norm, or by epsilon if that is larger. It then applies the
// given number of iterations, with the coefficients a, b and c in abc.
func (s *newtonSchulz) run(x []float32, rows, cols, steps int, abc [3]float64, epsilon float64) {
	s.squares = optim.Squares{}
	s.squares.Add(x)
	kernels.Scale32(x, float32(1/max(s.squares.Norm(), epsilon)))
	s.reserve(min(rows, cols), len(x))
	tall := rows > cols // then the iteration applies to the transpose
	for steps > 0 {
		now := (steps-1)%restartEvery + 1
		steps -= now
		copy(s.copied, x)
		s.symmetric(gemm.Product{K: max(rows, cols), TransA: tall, TransB: !tall, Alpha: 1, A: x, LDA: cols, B: x, LDB: cols, C: s.r})
		s.iterate(now, abc)
		p := gemm.Product{M: rows, N: cols, K: s.n, Alpha: 1, A: s.q, LDA: s.stride, B: s.copied, LDB: cols, C: x, LDC: cols}
		if tall {
			p.A, p.LDA, p.B, p.LDB = p.B, p.LDB, p.A, p.LDA
		}
		gemm.Multiply(&s.work.Workspace, p)
	}
}

// reserve grows the scratch memory to fit a matrix that has the given number of elements, and whose shorter side is
// n.
func (s *newtonSchulz) reserve(n, elements int) {
	const line = 16 // an odd number of cache lines per row spreads a column over all sets of the cache
	s.n, s.stride = n, ((n+line-1)/line|1)*line
	for _, m := range [...]*[]float32{&s.r, &s.z, &s.q, &s.t} {
		*m = slices.Grow((*m)[:0], n*s.stride)[:n*s.stride]
	}
	s.copied = slices.Grow(s.copied[:0], elements)[:elements]
}

// iterate runs the given number of Newton-Schulz iterations on the Gram matrix R = X·Xᵀ in s.r, with the
// coefficients abc. It stores in s.q the matrix Q for which Q·X is the result of those iterations.
func (s *newtonSchulz) iterate(steps int, abc [3]float64) {
	for step := range steps {
		copy(s.z, s.r)
		s.symmetric(gemm.Product{K: s.n, Alpha: float32(abc[2]), Beta: float32(abc[1]), A: s.r, LDA: s.stride, B: s.r, LDB: s.stride, C: s.z})
		for i := range s.n {
			s.z[i*s.stride+i] += float32(abc[0])
		}
		if step == 0 {
			copy(s.q, s.z)
		} else {
			s.multiply(s.t, s.z, s.q)
			s.q, s.t = s.t, s.q
		}
		if step < steps-1 {
			s.multiply(s.t, s.z, s.r)
			s.multiply(s.r, s.t, s.z)
		}
	}
}

// multiply computes c = a·b for symmetric matrices that commute.
func (s *newtonSchulz) multiply(c, a, b []float32) {
	s.symmetric(gemm.Product{K: s.n, Alpha: 1, A: a, LDA: s.stride, B: b, LDB: s.stride, C: c})
}

// symmetric computes a product whose result is a symmetric n × n matrix.
func (s *newtonSchulz) symmetric(p gemm.Product) {
	p.M, p.N, p.LDC = s.n, s.n, s.stride
	t := triangle{Product: p, width: 16, work: &s.work}
	if s.n > 256 { // a narrow strip would read A from memory too often
		t.width = 48
	}
	parallel.For((t.strips()+1)/2, parallel.Products(p.M*p.N*p.K/2), t, triangle.pairs)
}

// A triangle is a matrix multiplication whose result is symmetric, so that only the lower triangle is computed. The
// work is divided into strips of columns, each from the diagonal down.
type triangle struct {
	gemm.Product
	width int // of a strip
	work  *workspace
}

func (t triangle) strips() int { return (t.N + t.width - 1) / t.width }

// pairs computes, for each k in [lo, hi), the k-th strip of columns from the left of the symmetric result and the
// k-th from the right. Pairing a tall strip with a short one balances the work between threads.
func (t triangle) pairs(thread *parallel.Thread, lo, hi int) {
	work := &parallel.Scratch(thread, t.work).Workspace
	for left := lo; left < hi; left++ {
		t.strip(work, left)
		if right := t.strips() - 1 - left; right > left {
			t.strip(work, right)
		}
	}
}

// strip computes the k-th strip of columns of the symmetric result, from the diagonal down, and mirrors it into the
// upper triangle.
func (t triangle) strip(work *gemm.Workspace, k int) {
	first, end := k*t.width, min((k+1)*t.width, t.N)
	p := t.Columns(first, end)
	p.M, p.C = t.M-first, p.C[first*t.LDC:]
	if p.TransA {
		p.A = p.A[first:]
	} else {
		p.A = p.A[first*p.LDA:]
	}
	gemm.Multiply(work, p)
	for j := first; j < end; j++ {
		at := j*t.LDC + j
		row := t.C[at:][:t.N-j]
		for i := range row {
			row[i] = t.C[at]
			at += t.LDC
		}
	}
}
