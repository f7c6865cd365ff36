package exact

import (
	"math"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/learn/learntest"
	"github.com/gorun-ml/gorun/worker"
)

func numbers(seed uint64) (x []float64, want, largest float64) {
	r := rand.New(rand.NewPCG(seed, 0))
	centre, spread := r.IntN(1600)-800, 1+r.IntN(150)
	sum := new(big.Float).SetPrec(4000)
	for range 1 + r.IntN(200) {
		v := math.Ldexp(r.NormFloat64(), centre+r.IntN(spread))
		x, largest = append(x, v), max(largest, math.Abs(v))
		if r.IntN(2) == 0 {
			x = append(x, -v)
		} else {
			sum.Add(sum, big.NewFloat(v))
		}
	}
	want, _ = sum.Float64()
	return x, want, largest
}

func total(x []float64) float64 {
	s, out := New(1), []float64{0}
	for _, v := range x {
		s.AddAt(0, v)
	}
	s.Read(out)
	return out[0]
}

func TestTotalsAreRightInAnyOrder(t *testing.T) {
	for seed := range uint64(300) {
		x, want, largest := numbers(seed)
		got := total(x)
		if bound := float64(len(x))*largest*0x1p-80 + math.Abs(want)*0x1p-51; !approx.Equal(got, want, bound) {
			t.Fatalf("seed %d: %v, want %v within %v", seed, got, want, bound)
		}
		rand.New(rand.NewPCG(seed, 1)).Shuffle(len(x), func(i, j int) { x[i], x[j] = x[j], x[i] })
		halves, out := [2]*Sum{New(1), New(1)}, []float64{0}
		for i, v := range x {
			halves[i%2].AddAt(0, v)
		}
		halves[0].Merge(halves[1])
		halves[0].Read(out)
		if out[0] != got {
			t.Fatalf("seed %d: %v in another order, want %v", seed, out[0], got)
		}
	}
}

func TestRanksGetOneRanksBits(t *testing.T) {
	for n := 1; n <= 8; n++ {
		learntest.Run(t, n, func(s *worker.Session) error {
			sum, out := New(1), []float64{0}
			for seed := range uint64(10) {
				x, _, _ := numbers(seed)
				if seed == 4 {
					x[0] = math.Inf(1)
				}
				sum.Reset()
				for i := s.Rank(); i < len(x); i += n {
					sum.AddAt(0, x[i])
				}
				if err := sum.Total(s, out); err != nil {
					return err
				}
				if want := total(x); math.Float64bits(out[0]) != math.Float64bits(want) || math.IsNaN(want) != (seed == 4) {
					t.Errorf("seed %d, rank %d of %d: %v, want %v", seed, s.Rank(), n, out[0], want)
				}
			}
			return nil
		})
	}
}

func TestTotalsOfAnySizeKeepTheirPrecision(t *testing.T) {
	terms := []float64{0x3p900, 0x5p-900, 7, -0x9p100}
	for n := 1; n <= 3; n++ {
		learntest.Run(t, n, func(s *worker.Session) error {
			sum, other, out := New(len(terms)), New(len(terms)), make([]float64, len(terms))
			sum.Add(0, terms)
			other.AddAt(s.Rank(), terms[s.Rank()]*0x1p45)
			sum.Merge(other)
			err := sum.Total(s, out)
			for i, term := range terms {
				want := float64(n) * term
				if i < n {
					want += term * 0x1p45
				}
				if out[i] != want {
					t.Errorf("rank %d of %d: total %d is %v, want %v", s.Rank(), n, i, out[i], want)
				}
			}
			return err
		})
	}
}
