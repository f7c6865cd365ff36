package inside

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestConversionsMatchGo(t *testing.T) {
	eachLevel(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(6, 1))
		for _, n := range []int{0, 1, 4, 23, 70_001} {
			wide, narrow := make([]float64, n), make([]float32, n)
			for i := range wide {
				wide[i] = math.Ldexp(r.NormFloat64(), r.IntN(300)-160)
			}
			sum, widened := slices.Clone(wide), slices.Clone(wide)
			convert := func() {
				Narrow(narrow, wide)
				Widen(widened, narrow)
				AddWidened(sum, narrow)
				Finite64(wide)
			}
			convert()
			for i, x := range wide {
				if want := float64(narrow[i]); math.Float64bits(widened[i]) != math.Float64bits(want) {
					t.Fatalf("element %d of %d: widened %v, want %v", i, n, widened[i], want)
				}
				if want := float32(x); narrow[i] != want || sum[i] != x+float64(want) {
					t.Fatalf("element %d of %d: narrowed %v and sum %v, want %v and %v", i, n, narrow[i], sum[i], want, x+float64(want))
				}
			}
			if allocations := testing.AllocsPerRun(3, convert); allocations != 0 {
				t.Errorf("%d elements: %v allocations, want 0", n, allocations)
			}
		}
	})
}

func TestFinite64ChecksEveryElement(t *testing.T) {
	eachLevel(t, func(t *testing.T) {
		for _, n := range []int{0, 1, 23, 70_001} {
			x := slices.Repeat([]float64{-math.MaxFloat64}, n)
			if !Finite64(x) {
				t.Errorf("Finite64 rejects %d finite elements", n)
			}
			for i := max(0, n-23); i < n; i++ {
				for _, x[i] = range []float64{math.NaN(), math.Inf(1), math.Inf(-1)} {
					if Finite64(x) {
						t.Errorf("Finite64 misses %v at %d of %d", x[i], i, n)
					}
				}
				x[i] = 0
			}
		}
	})
}

func BenchmarkPrecision(b *testing.B) {
	wide, narrow := slices.Repeat([]float64{1}, 266_200), slices.Repeat([]float32{1}, 266_200)
	for name, pass := range map[string]func(){
		"Narrow":     func() { Narrow(narrow, wide) },
		"Widen":      func() { Widen(wide, narrow) },
		"AddWidened": func() { AddWidened(wide, narrow) },
		"Finite64":   func() { Finite64(wide) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				pass()
			}
		})
	}
}
