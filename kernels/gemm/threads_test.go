package gemm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/sys/parallel/paralleltest"
)

func TestSameBitsForAnyThreads(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var w Workspace
	same := func(p Product) {
		t.Helper()
		name := fmt.Sprintf("%d×%d×%d (TransA %v, TransB %v, FewRows %v)", p.M, p.N, p.K, p.TransA, p.TransB, w.FewRows)
		paralleltest.SameBits(t, name, func() []float32 {
			q := p
			q.C = slices.Clone(p.C)
			MultiplyUnaided(&w, q)
			return q.C
		})
	}
	for _, size := range [][3]int{{701, 37, 130}, {37, 301, 400}, {80, 33, 900}, {340, 390, 200}} {
		m, n, k := size[0], size[1], size[2]
		p := layer(r, m, n, k, false, false)
		p.Alpha, p.Beta = 0.75, 0.25
		for turn := range 4 {
			p.TransA, p.LDA, p.TransB, p.LDB = false, k, false, n
			if turn&1 != 0 {
				p.TransA, p.LDA = true, m
			}
			if turn&2 != 0 {
				p.TransB, p.LDB = true, k
			}
			same(p)
		}
	}
	w.FewRows = true
	for _, transposed := range []bool{false, true} {
		for _, half := range []bool{false, true} {
			same(layer(r, 5, 1003, 403, transposed, half))
		}
	}
}

func TestBatchSameBitsForAnyThreads(t *testing.T) {
	const count, side = 9, 64
	all := random(rand.New(rand.NewPCG(1, 2)), count*side, side, side)
	for _, stepC := range []int{side * side, 0} { // with 0, all products add to one C
		paralleltest.SameBits(t, fmt.Sprint("stepC ", stepC), func() []float32 {
			p := Product{M: side, N: side, K: side, Alpha: 1, Beta: 1, A: all.A, LDA: side, B: all.B, LDB: side, C: slices.Clone(all.C), LDC: side}
			MultiplyBatch(new(Workspace), p, count, side*side, 0, stepC)
			return p.C
		})
	}
}
