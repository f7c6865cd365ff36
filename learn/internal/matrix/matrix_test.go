package matrix

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/learn/internal/matrixtest"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/learn/table"
	"github.com/gorun-ml/gorun/worker"
)

func TestMomentsOfColumnsOfAllSizes(t *testing.T) {
	const n, d = 1500, 5
	m := matrixtest.Random(1, n, d, 0.5, 1e7)
	for row := range slices.Chunk(m.Dense, d) {
		row[1], row[2], row[3] = row[1]*1e14, row[2]*1e-12, 0.1
	}
	matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
		var got Moments
		learntest.Run(t, 1, func(s *worker.Session) error {
			r, err := Share(s, rows)
			if err == nil {
				got, err = Resume(s, "test", rows).Moments(r)
			}
			return err
		})
		for j := range d {
			var weight, mean, variance float64
			for i, w := range m.Weight {
				weight, mean = weight+float64(w), mean+float64(w)*float64(m.Dense[i*d+j])
			}
			mean /= weight
			for i, w := range m.Weight {
				variance += float64(w) * math.Pow(float64(m.Dense[i*d+j])-mean, 2) / weight
			}
			matrixtest.Near(t, fmt.Sprint("mean ", j), got.Mean[j], mean, 1e-12*math.Abs(mean))
			matrixtest.Near(t, fmt.Sprint("variance ", j), got.Variance[j], variance, 1e-10*variance)
		}
		if shift, _ := got.Shift(); !slices.Equal(shift.columns, []int32{0, 3}) {
			t.Errorf("columns %v are shifted, want 0 and 3", shift.columns)
		}
	})
}

func TestProductsAreThoseOfLoops(t *testing.T) {
	const n, d = 1100, 200
	m := matrixtest.Random(2, n, d, 0.01, 0)
	matrixtest.Both(t, m, func(t *testing.T, rows *table.Table) {
		for _, k := range []int{1, 3, 40} {
			w, random := make([]float32, d*k), rand.New(rand.NewPCG(1, 1))
			for i := range w {
				w[i] = random.Float32() - 0.5
			}
			var got []float64
			learntest.Run(t, 1, func(s *worker.Session) error {
				r, err := Share(s, rows)
				if err != nil {
					return err
				}
				got, err = r.Pass((d + 1) * k).Run(func(t *Thread, block int) {
					z := Grown(&t.Scores, r.Blocks[block].Rows*k)
					t.Times(&r.Blocks[block], w, k, w[:k], z)
					t.Transposed(&r.Blocks[block], d, z, k, t.Sum.Add32)
				})
				return err
			})
			want := make([]float64, (d+1)*k)
			for row := range slices.Chunk(m.Dense, d) {
				for c := range k {
					z := float64(w[c])
					for j, v := range row {
						z += float64(v) * float64(w[j*k+c])
					}
					for j, v := range row {
						want[j*k+c] += float64(v) * z
					}
					want[d*k+c] += z
				}
			}
			for i := range want {
				matrixtest.Near(t, fmt.Sprintf("total %d with k = %d", i, k), got[i], want[i], 1e-3+1e-5*math.Abs(want[i]))
			}
		}
	})
}

func TestUsedColumnsCrossWords(t *testing.T) {
	b := table.Block{Rows: 1, Index: []int32{0, 1, 5, 62, 63, 64, 191}, Starts: []int32{0, 7}}
	var thread Thread
	for range 2 {
		var got []int32
		thread.used(&b, 192, 1, func(from, to int) {
			for j := from; j < to; j++ {
				got = append(got, int32(j))
			}
		})
		if !slices.Equal(got, b.Index) {
			t.Fatalf("columns %v, want %v", got, b.Index)
		}
		b.Index = []int32{2, 3, 4, 127, 128, 129, 190}
	}
}

func TestGramIsThatOfLoops(t *testing.T) {
	const n, d = 1030, 2100
	m := matrixtest.Sparse(matrixtest.Random(3, n, d, 0.002, 0))
	rows := matrixtest.Table(t, m)
	for _, k := range []int{8, cachedNumbers/d + 1} { // by rows, and by columns
		w, random := make([]float32, d*k), rand.New(rand.NewPCG(1, 1))
		for i := range w {
			w[i] = random.Float32() - 0.5
		}
		want := make([]float64, (d+1)*k)
		for i := range n {
			index, values := m.Index[m.Starts[i]:m.Starts[i+1]], m.Values[m.Starts[i]:m.Starts[i+1]]
			for c := range k {
				z := float64(w[c])
				for at, j := range index {
					z += float64(values[at]) * float64(w[int(j)*k+c])
				}
				z *= float64(m.Weight[i])
				for at, j := range index {
					want[int(j)*k+c] += float64(values[at]) * z
				}
				want[d*k+c] += z
			}
		}
		var got [2][]float64
		for run := range got {
			learntest.Run(t, run+1, func(s *worker.Session) error {
				r, err := Share(s, rows)
				if err != nil {
					return err
				}
				totals, err := r.Pass(len(want)).Run(func(t *Thread, block int) { t.Gram(&r.Blocks[block], w, k, w[:k], t.Sum.Add32) })
				if s.Rank() == 0 {
					got[run] = totals
				}
				return err
			})
		}
		if !slices.Equal(got[0], got[1]) {
			t.Errorf("%d wide: two ranks get other bits than one", k)
		}
		for i := range want {
			if !approx.Equal(got[0][i], want[i], 1e-3*(1+math.Abs(want[i]))) {
				t.Fatalf("%d wide: number %d is %v, want %v", k, i, got[0][i], want[i])
			}
		}
	}
}
