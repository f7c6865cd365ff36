package gemm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// halved is p with a B of bfloat16.
func halved(p Product) Product {
	p.B16 = make([]uint16, len(p.B))
	for i, v := range p.B {
		p.B16[i] = uint16(math.Float32bits(v) >> 16)
	}
	p.B = nil
	return p
}

// layer is a random product of the kind that a layer makes.
func layer(r *rand.Rand, m, n, k int, transposed, half bool) Product {
	p := random(r, m, n, k)
	for p.TransA || p.TransB != transposed {
		p = random(r, m, n, k)
	}
	p.Alpha, p.Beta = 1, float32(r.IntN(2))
	if half {
		return halved(p)
	}
	return p
}

func TestHalvesAndFewRows(t *testing.T) {
	eachLevel(t, func(t *testing.T, l *level) {
		r := rand.New(rand.NewPCG(9, 1))
		for _, w := range []*Workspace{{}, {FewRows: true}} {
			for size := range 71 {
				check(t, l.multiply, w, halved(random(r, size, r.IntN(70), r.IntN(40))))
				check(t, l.multiply, w, layer(r, 1+r.IntN(18), size, r.IntN(40), r.IntN(2) == 0, r.IntN(2) == 0))
				check(t, l.multiply, w, layer(r, 1+r.IntN(18), r.IntN(70), size, r.IntN(2) == 0, r.IntN(2) == 0))
			}
		}
	})
}

// A row has the same bits alone, among few and among many, and in any part of the columns.
func TestRowsDoNotDependOnEachOther(t *testing.T) {
	eachLevel(t, func(t *testing.T, l *level) {
		r := rand.New(rand.NewPCG(9, 2))
		w := &Workspace{FewRows: true}
		for kind := range 4 {
			p := layer(r, fewRows+3, sweepCols+29, depth+13, kind&1 != 0, kind&2 != 0)
			check(t, l.multiply, w, p)
			whole := p
			whole.C = slices.Clone(p.C)
			l.multiply(w, &whole)
			for _, rows := range []int{1, 2, 7, fewRows} {
				few, cut := p, 1+r.IntN(p.N-1)
				few.M, few.C = rows, slices.Clone(p.C)
				left, right := few.Columns(0, cut), few.Columns(cut, p.N)
				l.multiply(w, &left)
				l.multiply(w, &right)
				if n := (rows-1)*p.LDC + p.N; !slices.Equal(few.C[:n], whole.C[:n]) {
					t.Errorf("transposed %t, bfloat16 %t: %d rows, cut at column %d, differ from the same among %d", p.TransB, p.B16 != nil, rows, cut, p.M)
				}
			}
			if n := testing.AllocsPerRun(1, func() { whole.M = 2; l.multiply(w, &whole) }); n > 0 {
				t.Errorf("a product allocates %g times", n)
			}
		}
	})
}

func TestDotsGiveTheSameBitsWithAVX2AndAVX512(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 3))
	w := &Workspace{FewRows: true}
	for round := range 20 {
		p := layer(r, stripRows+round/2, 6+round, 8+r.IntN(90), true, round%2 == 0)
		want := p
		want.C = slices.Clone(p.C)
		fastest.multiply(w, &want)
		for _, l := range levels {
			got := p
			got.C = slices.Clone(p.C)
			l.multiply(w, &got)
			if l.kind != portable && !slices.Equal(got.C, want.C) {
				t.Errorf("%d × %d × %d, bfloat16 %t: %s differs from %s", p.M, p.K, p.N, p.B16 != nil, l.name, fastest.name)
			}
		}
	}
}

// BenchmarkFewRows goes through more matrices than a cache holds, as a model does.
func BenchmarkFewRows(b *testing.B) {
	const k, n, count = 768, 3072, 24
	numbers, halves := slices.Repeat([]float32{1}, k*n*count), slices.Repeat([]uint16{0x3f80}, k*n*count)
	for kind := range 4 {
		for _, m := range []int{1, 4, 8, 16, 64} {
			p := Product{M: m, N: n, K: k, Alpha: 1, TransB: kind&1 != 0, A: make([]float32, m*k), C: make([]float32, m*n), LDA: k, LDB: n, LDC: n, B: numbers}
			size := 4
			if p.TransB {
				p.LDB = k
			}
			if kind&2 != 0 {
				p.B16, size = halves, 2
			}
			b.Run(fmt.Sprintf("transposed=%t/bytes=%d/rows=%d", p.TransB, size, m), func(b *testing.B) {
				w := Workspace{FewRows: true}
				b.SetBytes(int64(k * n * count * size))
				for b.Loop() {
					MultiplyBatch(&w, p, count, 0, k*n, 0)
				}
				b.ReportMetric(2*float64(m*n*k)*count*float64(b.N)/b.Elapsed().Seconds()/1e9, "GFLOPS")
			})
		}
	}
}
