package blas

import (
	"sync"

	"github.com/gorun-ml/gorun/internal/ml/dgemm"
	"gonum.org/v1/gonum/blas"
)

// workspaces64 is a pool of *dgemm.Workspace.
var workspaces64 = sync.Pool{New: func() any { return new(dgemm.Workspace) }}

// Dgemm multiplies matrices with gorun's kernels. It leaves tiny products and invalid arguments to gonum.
func (b fastBLAS) Dgemm(tA, tB blas.Transpose, m, n, k int, alpha float64, a []float64, lda int, bb []float64, ldb int, beta float64, c []float64, ldc int) {
	if !tiny(tA, tB, m, n, k) && known(tA) && known(tB) {
		w := workspaces64.Get().(*dgemm.Workspace)
		done := dgemm.Multiply(w, &dgemm.Product{
			M: m, N: n, K: k, TransA: tA != blas.NoTrans, TransB: tB != blas.NoTrans, Alpha: alpha, Beta: beta,
			A: a, B: bb, C: c, LDA: lda, LDB: ldb, LDC: ldc,
		})
		workspaces64.Put(w)
		if done {
			return
		}
	}
	b.Implementation.Dgemm(tA, tB, m, n, k, alpha, a, lda, bb, ldb, beta, c, ldc)
}

// tiny reports whether gonum is about as fast as the tiled kernels, or faster. gonum computes A·Bᵀ as dot products,
// which is the better method if C has few elements or is a short vector.
func tiny(tA, tB blas.Transpose, m, n, k int) bool {
	fewDots := m*n < 64 || min(m, n) == 1 && m*n <= 192 && k >= 16
	return m*n*k < 256 || tA == blas.NoTrans && tB != blas.NoTrans && fewDots
}
