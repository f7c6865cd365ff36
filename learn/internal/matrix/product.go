package matrix

import (
	"math/bits"

	"github.com/gorun-ml/gorun/kernels/gemm"
	"github.com/gorun-ml/gorun/kernels/vec"
	"github.com/gorun-ml/gorun/learn/internal/exact"
	"github.com/gorun-ml/gorun/learn/table"
)

// A Thread holds one goroutine's scratch memory for computing on blocks of rows. The zero value is ready to use,
// except that its Sum field is nil.
type Thread struct {
	Number        int
	Sum           *exact.Sum
	Space         gemm.Workspace
	Scores, Spare []float32 // buffers for the caller to use with Grown

	shifted table.Block
	chosen  []float32 // the matrix rows selected by a sparse row
	part    []float32 // one block's result in Transposed; all 0 between blocks
	touched []uint64  // a bit for each column; all 0 between blocks
	sorted  byColumns
}

// Grown returns the first n elements of *memory, reallocating it if it is too short.
func Grown[T any](memory *[]T, n int) []T {
	if len(*memory) < n {
		*memory = make([]T, n)
	}
	return (*memory)[:n]
}

// Row returns the column indices and values of row i of b. index is nil if b is dense.
func Row(b *table.Block, columns, i int) (index []int32, values []float32) {
	if !Sparse(b) {
		return nil, b.Dense[i*columns:][:columns]
	}
	from, to := b.Starts[i], b.Starts[i+1]
	return b.Index[from:to], b.Values[from:to]
}

// Sparse reports whether b is stored in compressed sparse row (CSR) form.
func Sparse(b *table.Block) bool { return len(b.Starts) > 0 }

// vectorFrom is the shortest length at which calling a SIMD kernel is faster than a loop.
const vectorFrom = 6

// Times sets out to b·w + bias, where w is columns × k. The bias may be nil.
func (t *Thread) Times(b *table.Block, w []float32, k int, bias, out []float32) {
	d := len(w) / k
	if !Sparse(b) && k > 1 {
		gemm.Multiply(&t.Space, gemm.Product{M: b.Rows, N: k, K: d, Alpha: 1, A: b.Dense, LDA: d, B: w, LDB: k, C: out, LDC: k, Bias: bias})
		return
	}
	out = out[:b.Rows*k]
	switch {
	case !Sparse(b):
		for i := range out {
			out[i] = vec.Dot(b.Dense[i*d:][:d], w)
		}
	case k < vectorFrom:
		for i := range b.Rows {
			index, values := Row(b, d, i)
			for c := range k {
				out[i*k+c] = gathered(w[c:], k, index, values)
			}
		}
	default:
		// Gather the rows of w first, so that the loads overlap and the sum can then stay in registers.
		for i := range b.Rows {
			index, values := Row(b, d, i)
			chosen := Grown(&t.chosen, len(index)*k)
			for at, j := range index {
				copy(chosen[at*k:][:k], w[int(j)*k:])
			}
			gemm.MultiplyUnaided(&t.Space, gemm.Product{M: 1, N: k, K: len(index), Alpha: 1, A: values, LDA: len(index), B: chosen, LDB: k, C: out[i*k:], LDC: k})
		}
	}
	if bias != nil {
		vec.AddRow(out, out, bias)
	}
}

func gathered(w []float32, step int, index []int32, values []float32) (sum float32) {
	values = values[:len(index)]
	for at, j := range index {
		sum += values[at] * w[int(j)*step]
	}
	return sum
}

func scatter(to []float32, step int, index []int32, values []float32, factor float32) {
	values = values[:len(index)]
	for at, j := range index {
		to[int(j)*step] += values[at] * factor
	}
}

// Transposed computes bᵀ·r, where r is rows × k. The result is a row-major columns × k matrix, plus one extra row
// with the column sums of r.
//
// The result is passed to the callback in pieces. Each call receives one or more whole rows, and the offset of
// their first element in the result. Rows that are all zeros may be skipped.
func (t *Thread) Transposed(b *table.Block, columns int, r []float32, k int, add func(at int, rows []float32)) {
	d := columns
	part := Grown(&t.part, (d+1)*k)
	switch {
	case !Sparse(b) && k > 1:
		gemm.Multiply(&t.Space, gemm.Product{M: d, N: k, K: b.Rows, TransA: true, Alpha: 1, A: b.Dense, LDA: d, B: r, LDB: k, C: part, LDC: k})
	case !Sparse(b):
		for i, factor := range r[:b.Rows] {
			vec.AddScaled(part[:d], b.Dense[i*d:], factor)
		}
	case k < vectorFrom:
		for i := range b.Rows {
			index, values := Row(b, d, i)
			for c := range k {
				scatter(part[c:], k, index, values, r[i*k+c])
			}
		}
	default:
		for i := range b.Rows {
			index, values := Row(b, d, i)
			for at, j := range index {
				vec.AddScaled(part[int(j)*k:][:k], r[i*k:], values[at])
			}
		}
	}
	flush := func(from, to int) {
		add(from*k, part[from*k:to*k])
		clear(part[from*k : to*k])
	}
	t.used(b, d, k, flush)
	if k == 1 {
		part[d] = vec.Sum(r[:b.Rows])
	} else {
		vec.SumRows(part[d*k:], r[:b.Rows*k])
	}
	flush(d, d+1)
}

// used calls f with ranges of columns that together cover all stored values of b. For a sparse block it skips
// unused columns, so that the caller's cost is proportional to the number of stored values. k is the number of
// elements that f processes per column, which determines whether skipping is worthwhile.
func (t *Thread) used(b *table.Block, columns, k int, f func(from, to int)) {
	if !Sparse(b) || columns*k <= 2*int(b.Starts[b.Rows]-b.Starts[0]) {
		f(0, columns)
		return
	}
	touched := Grown(&t.touched, (columns+63)/64)
	for _, j := range b.Index[b.Starts[0]:b.Starts[b.Rows]] {
		touched[j>>6] |= 1 << (j & 63)
	}
	for at, word := range touched {
		for word != 0 {
			first := bits.TrailingZeros64(word)
			rest := word + 1<<first // the carry clears the lowest run of ones
			f(64*at+first, 64*at+bits.TrailingZeros64(rest))
			word &= rest
		}
		touched[at] = 0
	}
}
