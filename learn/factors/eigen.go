package factors

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/lapack"
	"gonum.org/v1/gonum/lapack/gonum"
	"gonum.org/v1/gonum/mat"
)

// leading returns the k largest eigenvalues of a positive semidefinite d × d matrix, and their eigenvectors. For
// small k it uses the Lanczos method, which is much faster than a full decomposition.
func leading(a []float64, d, k int) (values []float64, vectors [][]float64, err error) {
	if 5*k+100 > d {
		return decompose(a, d, k)
	}
	random := rand.New(rand.NewPCG(1, 1))
	if l := lanczos(a, d, k, nil, random); l != nil {
		values, vectors = l.values[:k], l.vectors(k)
	}
	if vectors != nil {
		// Lanczos can miss copies of a repeated eigenvalue. In that case the orthogonal complement of the vectors
		// has an eigenvalue larger than the last one found.
		if rest := lanczos(a, d, 1, vectors, random); rest != nil && rest.values[0] <= values[k-1]*(1+1e-7)+values[0]*1e-14 {
			return values, vectors, nil
		}
	}
	return decompose(a, d, k)
}

// decompose is like leading but computes the full eigendecomposition. It reads only the upper triangle.
func decompose(a []float64, d, k int) (values []float64, vectors [][]float64, err error) {
	var eigen mat.EigenSym
	if !eigen.Factorize(mat.NewSymDense(d, a), true) {
		return nil, nil, errors.New("the eigenvalues of the covariance matrix have not converged")
	}
	var all mat.Dense
	eigen.VectorsTo(&all)
	for c := d - 1; c >= d-k; c-- {
		values, vectors = append(values, eigen.RawValues()[c]), append(vectors, mat.Col(nil, c, &all))
	}
	return values, vectors, nil
}

// multiply stores the matrix-vector product a·x in its first argument. The matrix a is square and row-major.
func multiply(to, a, x []float64) {
	for i := range to {
		to[i] = floats.Dot(a[i*len(x):][:len(x)], x)
	}
}

// krylov holds the result of the Lanczos method: an orthonormal basis of a Krylov subspace, and the tridiagonal
// form of the matrix in that basis.
type krylov struct {
	basis          [][]float64
	diagonal, side []float64
	values         []float64 // eigenvalues of the tridiagonal matrix, largest first
}

// lanczos runs the Lanczos method on the d × d matrix a until its k largest eigenvalues converge, keeping the basis
// orthogonal to the vectors in beside. It returns nil if that takes too many steps. See Golub and Van Loan, Matrix
// Computations, 10.3 (complete reorthogonalization).
func lanczos(a []float64, d, k int, beside [][]float64, random *rand.Rand) *krylov {
	const stride = 8 // steps between convergence checks
	l := new(krylov)
	orthogonal := func(v []float64) float64 {
		for range 2 {
			for _, u := range slices.Concat(beside, l.basis) {
				floats.AddScaled(v, -floats.Dot(u, v), u)
			}
		}
		return math.Sqrt(floats.Dot(v, v))
	}
	trace := 0.0
	for i := range d {
		trace += math.Abs(a[i*d+i])
	}
	v, length := make([]float64, d), 0.0
	for step := 1; step <= (d-len(beside))*2/3; step++ {
		if length <= 1e-16*trace { // the Krylov space is exhausted, so restart from a random vector
			for j := range v {
				v[j] = random.NormFloat64()
			}
			length = orthogonal(v)
		}
		floats.Scale(1/length, v)
		next := make([]float64, d)
		multiply(next, a, v)
		l.basis, l.diagonal = append(l.basis, v), append(l.diagonal, floats.Dot(next, v))
		v, length = next, orthogonal(next)
		l.side = append(l.side, length)
		if step < k || step%stride != 0 {
			continue
		}
		before := l.values
		l.values = slices.Clone(l.diagonal)
		if !(gonum.Implementation{}).Dsterf(step, l.values, slices.Clone(l.side)) {
			return nil
		}
		slices.Reverse(l.values)
		still := func(was, is float64) bool { return is-was <= 1e-12*is+1e-15*trace }
		if before != nil && slices.EqualFunc(before[:k], l.values[:k], still) {
			return l
		}
	}
	return nil
}

// vectors returns the eigenvectors of the k largest eigenvalues, or nil if the tridiagonal eigensolver does not
// converge.
func (l *krylov) vectors(k int) (vectors [][]float64) {
	n := len(l.basis)
	small := make([]float64, n*n)
	if !(gonum.Implementation{}).Dsteqr(lapack.EVTridiag, n, l.diagonal, l.side, small, n, make([]float64, 2*n)) {
		return nil
	}
	for c := n - 1; c >= n-k; c-- {
		v := make([]float64, len(l.basis[0]))
		for i, u := range l.basis {
			floats.AddScaled(v, small[i*n+c], u)
		}
		vectors = append(vectors, v)
	}
	return vectors
}
