package gemm

import "github.com/gorun-ml/gorun/kernels/gemm/openblas"

// least is the value of M·N·K from which a matrix multiplication is delegated to the BLAS library. From that size,
// a library that packs both matrices is faster.
const least = 1 << 16

// Library returns the name of the BLAS library that computes large products, or "" if there is none.
func Library() string { return openblas.Name() }

// delegate computes p with the BLAS library if one is linked and p is large enough. It reports whether it did.
func delegate(p *Product) bool {
	if !openblas.Linked || p.M*p.N*p.K < least || p.Alpha == 0 {
		return false
	}
	p.check()
	beta, bias := p.Beta, p.Bias
	if bias != nil && beta == 0 {
		for i := range p.M {
			copy(p.C[i*p.LDC:][:p.N], bias)
		}
		beta, bias = 1, nil
	}
	openblas.Multiply(p.TransA, p.TransB, p.M, p.N, p.K, p.Alpha, p.A, p.LDA, p.B, p.LDB, beta, p.C, p.LDC)
	p.finish(bias)
	return true
}

// finish applies the bias and ReLU, which BLAS does not support.
func (p *Product) finish(bias []float32) {
	if bias == nil && !p.ReLU {
		return
	}
	for i := range p.M {
		row := p.C[i*p.LDC:][:p.N]
		if bias != nil {
			for j := range row {
				row[j] += bias[j]
			}
		}
		if p.ReLU {
			for j, v := range row {
				row[j] = max(v, 0)
			}
		}
	}
}
