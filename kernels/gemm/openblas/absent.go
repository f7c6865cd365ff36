//go:build !openblas

package openblas

// Linked reports whether OpenBLAS is linked in.
const Linked = false

// Name returns "", because OpenBLAS is not linked in.
func Name() string { return "" }

// Multiply panics, because OpenBLAS is not linked in.
func Multiply(transA, transB bool, m, n, k int, alpha float32, a []float32, lda int, b []float32, ldb int, beta float32, c []float32, ldc int) {
	panic("built without the tag openblas")
}
