package gemm

import "math"

// With AVX512-BF16, one instruction adds two bfloat16 products to each float32 sum, instead of one float32 product.
// Two values that belong to the same sum are packed into the space of one float32. The multiplication then runs on
// matrices of pairs, with half the depth.

// The smallest products for which bfloat16 operands pay off, given that converting A and B takes an extra pass. M
// and N must each be at least worthPairs, and their sum must be at least worthBoth.
const (
	worthPairs = 32
	worthBoth  = 96
)

// multiplyPairs computes p with bfloat16 operands if that is faster on this CPU, and reports whether it did.
func multiplyPairs(w *Workspace, p *Product) bool {
	if paired == nil || p.M < worthPairs || p.N < worthPairs || p.M+p.N < worthBoth || p.K < 2 || p.Alpha == 0 {
		return false
	}
	p.check()
	q := *p
	q.K = (p.K + 1) / 2
	q.A, q.LDA = pairs(&w.a, p.A, p.LDA, p.M, p.K, p.TransA)
	q.B, q.LDB = pairs(&w.b, p.B, p.LDB, p.N, p.K, !p.TransB)
	paired.multiply(w, &q)
	return true
}

// pairs rounds the matrix x to bfloat16, and packs each pair of neighbors along the K dimension into one float32.
// depth is the size of K, and n is the size of the other dimension. x is n × depth, or depth × n if columns is
// true. pairs returns the packed matrix, which is stored in *memory, and its row stride.
func pairs(memory *[]float32, x []float32, step, n, depth int, columns bool) (made []float32, width int) {
	half := (depth + 1) / 2
	if len(*memory) < n*half {
		*memory = make([]float32, n*half)
	}
	made = (*memory)[:n*half]
	if columns {
		for k := range depth / 2 {
			pairRows(made[k*n:][:n], x[2*k*step:], x[(2*k+1)*step:])
		}
		if depth%2 == 1 {
			for i, v := range x[(depth-1)*step:][:n] {
				made[(half-1)*n+i] = pair(v, 0)
			}
		}
		return made, n
	}
	if step == depth && depth%2 == 0 {
		pairRow(made, x[:n*depth])
		return made, half
	}
	for i := range n {
		pairRow(made[i*half:][:half], x[i*step:][:depth])
	}
	return made, half
}

// pairRow rounds src to bfloat16 and packs each pair of adjacent elements into one element of dst. If src does not
// fill whole SIMD vectors, the last vector overlaps the previous one.
func pairRow(dst, src []float32) {
	const numbers = 32
	even := len(src) &^ 1
	if even < len(src) {
		dst[len(dst)-1] = pair(src[even], 0)
	}
	if even < numbers {
		for i := 0; i < even; i += 2 {
			dst[i/2] = pair(src[i], src[i+1])
		}
		return
	}
	roundRow(&dst[0], &src[0], even/numbers)
	if even%numbers > 0 {
		roundRow(&dst[(even-numbers)/2], &src[even-numbers], 1)
	}
}

// pairRows rounds two rows to bfloat16 and packs first[i] and second[i] into dst[i].
func pairRows(dst, first, second []float32) {
	const numbers = 16
	n := len(dst)
	roundRows(&dst[0], &first[0], &second[0], n/numbers)
	if n%numbers > 0 {
		roundRows(&dst[n-numbers], &first[n-numbers], &second[n-numbers], 1)
	}
}

func pair(first, second float32) float32 {
	return math.Float32frombits(round(second)<<16 | round(first))
}

// round returns the bits of v as a bfloat16, rounded to nearest even.
func round(v float32) uint32 {
	b := math.Float32bits(v)
	if v != v {
		return b>>16 | 1<<6
	}
	return (b + 0x7fff + b>>16&1) >> 16
}
