package factors

import (
	"math"
	"math/rand/v2"
	"slices"

	"gonum.org/v1/gonum/floats"

	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/internal/matrix"
	"github.com/gorun-ml/gorun/worker"
)

// oversampling is the minimum number of basis vectors beyond the requested components. They speed up convergence.
const oversampling = 10

// subspace holds the state of randomized subspace iteration: an orthonormal basis that converges to the leading
// eigenvectors of the covariance matrix.
type subspace struct {
	*problem
	basis       tall
	image, room tall      // the matrix times the basis, and scratch space of the same size
	last        []float64 // eigenvalues from the previous pass
	sums        matrix.Integers
	scale       []float64 // fixed-point scale for each row of the image, followed by the scale for the projections
}

// randomised finds the principal components by randomized subspace iteration. Each pass over the table counts as
// one training step. It is collective.
func (p *problem) randomised() error {
	d, k := p.rows.Columns, p.Components
	width := min((k+oversampling+7)/8*8, d) // rounding up to the SIMD width is free
	s := &subspace{
		problem: p, sums: p.rows.Integers((d + 1) * width), last: matrix.Array[float64](p.state, "values", k),
		basis: tall{matrix.Array[float32](p.state, "basis", d*width), width},
		image: tall{make([]float32, d*width), width}, room: tall{make([]float32, d*width), width},
	}
	if err := p.state.Err(); err != nil {
		return err
	}
	row := math.Sqrt(floats.Dot(p.sizes, p.sizes)) // bounds the size of a projection
	for _, size := range append(slices.Clone(p.sizes), 1) {
		s.scale = append(s.scale, matrix.Fitting(p.moments.Weight*size*row))
	}
	if p.Passes == 0 {
		random := rand.NewPCG(p.Seed, 0)
		for i := range s.image.numbers {
			s.image.numbers[i] = float32(int32(random.Uint64())) / (1 << 31)
		}
		s.image, s.room = orthonormal(s.image, s.room)
		copy(s.basis.numbers, s.image.numbers)
	}
	for !p.Finished {
		if err := s.iterate(); err != nil {
			return err
		}
	}
	return nil
}

// iterate runs one step of subspace iteration. It finds the best components within the current basis
// (Rayleigh-Ritz). If they are still improving, the product of the covariance matrix and the basis,
// orthonormalized, becomes the next basis.
func (s *subspace) iterate() error {
	k, width := s.Components, s.basis.width
	if err := s.multiply(); err != nil {
		return err
	}
	covariance := s.basis.inner(s.image)
	decomposed := covariance
	if s.Uncentred {
		decomposed = s.uncentre(covariance)
	}
	values, vectors, err := decompose(decomposed, width, width)
	if err != nil {
		return err
	}
	variances, image, gain := make([]float64, k), make([]float64, width), 0.0
	for c, v := range vectors[:k] {
		multiply(image, covariance, v)
		variances[c] = floats.Dot(image, v)
		if values[c] > 1e-12*values[0] {
			gain += (values[c] - s.last[c]) / values[c] / float64(k)
		}
	}
	converged := gain <= s.Tolerance
	finished := converged || int(s.Passes) >= s.Iterations
	if finished {
		turn := make([]float32, width*k)
		for c, v := range vectors[:k] {
			for i := range v {
				turn[i*k+c] = float32(v[i])
			}
		}
		s.basis.times(turn, tall{s.room.numbers[:len(s.axes)], k})
	} else {
		s.advance(max(values[width-1], 0) / 2)
	}
	if finished && !converged {
		s.rows.Session.Log("the components have not converged in %d iterations (gain %.2g, tolerance %g): allow more iterations",
			s.Iterations, gain, s.Tolerance)
	}
	return s.state.Step(func() worker.Progress {
		*s.position = position{Passes: s.Passes + 1, Finished: finished, Converged: converged}
		if finished {
			copy(s.axes, s.room.numbers)
			copy(s.variances, variances)
			s.state.Drop("basis")
		} else {
			copy(s.basis.numbers, s.image.numbers)
			copy(s.last, values)
		}
		return s.progress(variances)
	})
}

// multiply sets s.image to the covariance matrix times s.basis, in one pass over the table. It is collective.
func (s *subspace) multiply() error {
	d, width := s.rows.Columns, s.basis.width
	bias := make([]float32, width)
	for c, v := range s.basis.project(s.mean) {
		bias[c] = float32(-v)
	}
	for _, part := range s.sums.Parts {
		clear(part)
	}
	err := s.rows.Each(s.sums.Threads, func(t *matrix.Thread, block int) {
		b := t.Shifted(&s.rows.Blocks[block], s.shift)
		t.Gram(b, s.basis.numbers, width, bias, func(at int, rows []float32) {
			for j := at / width; len(rows) > 0; j, rows = j+1, rows[width:] {
				addIntegers(s.sums.Parts[t.Number][j*width:], rows[:width], s.scale[j])
			}
		})
	})
	if err != nil {
		return err
	}
	totals, err := s.sums.Total(s.rows)
	if err != nil {
		return err
	}
	for j, mean := range s.mean {
		unit, pull := 1/s.scale[j]/s.moments.Weight, mean/s.scale[d]/s.moments.Weight
		for c, total := range totals[d*width:] {
			s.image.numbers[j*width+c] = float32(float64(totals[j*width+c])*unit - float64(total)*pull)
		}
	}
	return nil
}

func addIntegers(to []int64, x []float32, scale float64) {
	to = to[:len(x)]
	for i, v := range x {
		to[i] += int64(float64(v) * scale)
	}
}

// uncentre converts covariances to uncentered second moments, for truncated SVD, by adding the outer product of the
// column means. It does so for two matrices. s.image, the covariance matrix times the basis, is updated in place.
// The argument, the covariance matrix projected onto the basis, is left unchanged, and its updated copy is
// returned.
func (s *subspace) uncentre(covariance []float64) []float64 {
	width, along := s.basis.width, s.basis.project(s.moments.Mean)
	for j, mean := range s.moments.Mean {
		for c, v := range along {
			s.image.numbers[j*width+c] += float32(mean * v)
		}
	}
	moments := slices.Clone(covariance)
	for c, v := range along {
		floats.AddScaled(moments[c*width:][:width], v, along)
	}
	return moments
}

// advance computes the next basis by orthonormalizing s.image, the covariance matrix times the current basis. It
// first subtracts lower × basis. That shifts all eigenvalues down, which widens the ratios between them (Feng, Yu,
// Xie and Tang 2024, "dashSVD"). It also adds a small multiple of the current basis, which keeps the vectors
// independent if the data matrix has low rank.
func (s *subspace) advance(lower float64) {
	const trace = 1e-5
	width := s.basis.width
	squares := make([]float64, width)
	for row := range slices.Chunk(s.image.numbers, width) {
		for c, v := range row {
			squares[c] += float64(v) * float64(v)
		}
	}
	fresh, old := make([]float32, width), slices.Repeat([]float32{1}, width)
	for c, square := range squares {
		if length := math.Sqrt(square); length > 1e-36 {
			fresh[c], old[c] = float32(1/length), float32(trace-lower/length)
		}
	}
	part := make([]float32, width)
	for at := 0; at < len(s.image.numbers); at += width {
		row := s.image.numbers[at:][:width]
		vec.Mul(row, row, fresh)
		vec.Mul(part, s.basis.numbers[at:], old)
		vec.Add(row, row, part)
	}
	s.image, s.room = orthonormal(s.image, s.room)
}
