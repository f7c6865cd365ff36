package packed

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel/paralleltest"
	"github.com/gorun-ml/gorun/kernels/gemm"
)

func TestMultiply(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	uniform := func(n int) (x []float32) {
		for range n {
			x = append(x, r.Float32()-0.5)
		}
		return x
	}
	var w gemm.Workspace
	for i, size := range [][3]int{
		{1, 1, 1}, {3, Width, depth}, {17, 2*Width + 5, 2*depth + 1}, {blockRows + 9, 3*Width + 17, 70},
	} {
		m, n, k := size[0], size[1], size[2]
		want := gemm.Product{
			M: m, N: n, K: k, TransB: i%2 == 1, Alpha: 0.5, Beta: 0.25, ReLU: true, Bias: uniform(n),
			A: uniform(m * (k + 1)), LDA: k + 1, B: uniform(k * n), LDB: []int{n, k}[i%2],
			C: uniform(m * (n + 2)), LDC: n + 2,
		}
		p, back := want, make([]float32, k*n)
		p.TransB, p.B, p.C = false, make([]float32, k*n), slices.Clone(want.C)
		Layout{k, n}.Pack(p.B, want.B, want.TransB)
		Layout{k, n}.Unpack(back, p.B, want.TransB)
		if !slices.Equal(back, want.B) {
			t.Errorf("%v: Unpack doesn't restore what Pack stored", size)
		}
		product := func() []float32 {
			q := p
			q.C = slices.Clone(p.C)
			Multiply(&w, q)
			return q.C
		}
		gemm.MultiplyUnaided(&w, want)
		if !slices.Equal(product(), want.C) {
			t.Errorf("%v: the product differs from that of the original matrix", size)
		}
		if i >= 2 {
			paralleltest.SameBits(t, fmt.Sprint(size), product)
		}
		if n := testing.AllocsPerRun(2, func() { Multiply(&w, p) }); n > 0 {
			t.Errorf("%v: %g allocations", size, n)
		}
	}
}
