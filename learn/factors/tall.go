package factors

import (
	"math"

	"gonum.org/v1/gonum/mat"

	"github.com/gorun-ml/gorun/kernels/gemm"
)

// tall is a tall, narrow, row-major matrix, such as a basis of components. It has one row per column of the table.
type tall struct {
	numbers []float32
	width   int
}

// inner returns aᵀ·b, which must be symmetric. It overwrites the lower triangle with the upper one, which is more
// accurate. An element's rounding error scales with its column of b, and the later columns of b are smaller.
func (a tall) inner(b tall) []float64 {
	const stretch = 1024 // rows that are added up in float32
	n := a.width
	var space gemm.Workspace
	total, part := make([]float64, n*n), make([]float32, n*n)
	for at := 0; at < len(a.numbers); at += stretch * n {
		rows := min(stretch, (len(a.numbers)-at)/n)
		gemm.Multiply(&space, gemm.Product{M: n, N: n, K: rows, TransA: true, Alpha: 1, A: a.numbers[at:], LDA: n, B: b.numbers[at:], LDB: n, C: part, LDC: n})
		for i, v := range part {
			total[i] += float64(v)
		}
	}
	for i := range n {
		for j := range i {
			total[i*n+j] = total[j*n+i]
		}
	}
	return total
}

// times stores the matrix product a·small in its last argument. small is row-major, of shape a.width × to.width.
func (a tall) times(small []float32, to tall) {
	gemm.Multiply(new(gemm.Workspace), gemm.Product{
		M: len(a.numbers) / a.width, N: to.width, K: a.width, Alpha: 1, A: a.numbers, LDA: a.width, B: small, LDB: to.width, C: to.numbers, LDC: to.width,
	})
}

// project returns aᵀ·x.
func (a tall) project(x []float64) []float64 {
	sums := make([]float64, a.width)
	for j, factor := range x {
		for c, v := range a.numbers[j*a.width:][:a.width] {
			sums[c] += factor * float64(v)
		}
	}
	return sums
}

// orthonormal returns an orthonormal basis of the columns of the matrix a. The second argument is scratch space of
// the same shape. Both are overwritten: one is returned as the basis, and the other for reuse.
//
// It repeats Cholesky QR, which improves the condition number in each round. It stops after the first round whose
// input was already well conditioned (Fukaya, Kannan, Nakatsukasa, Yamamoto and Yanagisawa 2020, "Shifted Cholesky
// QR").
func orthonormal(a, room tall) (basis, other tall) {
	const (
		rounds = 10
		good   = 100 // a condition number in the 1-norm, which overstates what is lost
	)
	n := a.width
	for range rounds {
		gram, unit := a.inner(a), make([]float64, n)
		for i := range unit {
			unit[i] = 1 / math.Sqrt(max(gram[i*n+i], math.SmallestNonzeroFloat32))
		}
		for at := range gram {
			gram[at] *= unit[at/n] * unit[at%n]
		}
		var cholesky mat.Cholesky
		shifted := false
		for shift := 1e-6; !cholesky.Factorize(mat.NewSymDense(n, gram)) || cholesky.Cond() > 1e8; shift *= 4 {
			shifted = true
			if shift > 1 {
				panic("factors: the Gram matrix of finite columns is not finite")
			}
			for i := range n {
				gram[i*n+i] += shift
			}
		}
		var inverse mat.TriDense
		_ = inverse.InverseTri(cholesky.RawU()) // fails only for condition numbers far above the limit checked above
		small := make([]float32, n*n)
		for at := range small {
			small[at] = float32(unit[at/n] * inverse.At(at/n, at%n))
		}
		a.times(small, room)
		a, room = room, a
		if !shifted && cholesky.Cond() < good {
			break
		}
	}
	return a, room
}
