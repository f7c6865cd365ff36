package kernels

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// spread are numbers of all magnitudes, some of them not finite, that lie in runs of a similar
// size as gradients do.
func spread(r *rand.Rand, n int) []float32 {
	x := make([]float32, n)
	var size float64
	for i := range x {
		if i%23 == 0 {
			size = math.Ldexp(1, r.IntN(290)-155)
		}
		x[i] = float32(r.NormFloat64() * size)
		if r.IntN(500) == 0 {
			x[i] = math.Float32frombits(uint32(special(Float32)[r.IntN(18)]))
		}
	}
	return x
}

func toBlocksOf(l *level, x []float32) []byte {
	p := make([]byte, Block8.Bytes(len(x)))
	l.toBlocks(p, x)
	return p
}

func TestBlocksLevelsAgree(t *testing.T) {
	eachLevel(t, func(t *testing.T, portable, l *level) {
		r := rand.New(rand.NewPCG(1, 8))
		for _, count := range []int{0, 1, 2, 3, 4, 5, 7, 64, 1001} {
			x, y := spread(r, blockNumbers*count), spread(r, blockNumbers*count)
			a, b := toBlocksOf(portable, x), toBlocksOf(portable, y)
			if got := toBlocksOf(l, x); !bytes.Equal(got, a) {
				t.Fatalf("%d blocks are made otherwise", count)
			}
			for i := range b { // and such as no numbers make
				if r.IntN(100) == 0 {
					b[i] = byte(r.Uint32())
				}
			}
			got, want := make([]float32, len(x)+16), make([]float32, len(x))
			l.fromBlocks(got[:len(x)], b)
			portable.fromBlocks(want, b)
			if i := differ(Float32, Of(got[:len(x)]).Bytes, Of(want).Bytes); i >= 0 {
				t.Fatalf("number %d of %d blocks is %v, want %v", i, count, got[i], want[i])
			}
			if slices.Max(append(got[len(x):], 0)) != 0 {
				t.Fatalf("%d blocks were taken apart past their end", count)
			}
			sum, swapped := make([]byte, len(a)), slices.Clone(a)
			portable.folds[Sum][Block8].into(sum, a, b)
			l.folds[Sum][Block8].into(swapped, b, swapped)
			if !bytes.Equal(swapped, sum) {
				t.Fatalf("the sum of %d blocks, the other way round, is another", count)
			}
		}
	})
}

// A number is off by 1/128 of its block's largest at most, a sum by that of the sum's.
func TestBlocksAreNear(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 8))
	for _, n := range []int{0, 1, 30, 31, 32, 1000} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			random := func(size float64) []float32 {
				x := make([]float32, n)
				for i := range x {
					x[i] = float32(r.NormFloat64() * size)
				}
				return x
			}
			near := func(p []byte, want []float32) (got []float32) {
				t.Helper()
				got = make([]float32, n)
				Convert(Of(got), Vector{Block8, p})
				for i := range got {
					block := want[i/blockNumbers*blockNumbers : min((i/blockNumbers+1)*blockNumbers, n)]
					limit := max(slices.Max(block), -slices.Min(block)) / 128
					if off := got[i] - want[i]; off > limit || off < -limit {
						t.Fatalf("number %d is %v, want %v and %v more or less", i, got[i], want[i], limit)
					}
				}
				return got
			}
			pack := func(x []float32) (p []byte, kept []float32) {
				p = make([]byte, Block8.Bytes(n))
				Convert(Vector{Block8, p}, Of(x))
				return p, near(p, x)
			}
			a, x := pack(random(1e-3))
			b, y := pack(random(3e-3))
			Fold(Sum, Block8, a, b)
			for i := range x {
				x[i] += y[i]
			}
			x = near(a, x)
			Divide(Vector{Block8, a}, 3)
			for i := range x {
				x[i] /= 3
			}
			near(a, x)
		})
	}
}

// One that is not finite spoils itself, not its neighbours, and stays so in sums.
func TestBlocksNotFinite(t *testing.T) {
	for _, odd := range []float32{float32(math.Inf(1)), float32(math.Inf(-1)), float32(math.NaN())} {
		x := make([]float32, blockNumbers)
		x[3], x[5] = odd, 0x1p125
		p := make([]byte, blockBytes)
		Convert(Vector{Block8, p}, Of(x))
		Fold(Sum, Block8, p, make([]byte, blockBytes))
		Convert(Of(x), Vector{Block8, p})
		for i, v := range x {
			finite := !math.IsInf(float64(v), 0) && v == v
			if finite != (i != 3) || i != 3 && i != 5 && v != 0 || i == 5 && v != 0x1p125 {
				t.Errorf("beside %v, number %d is %v", odd, i, v)
			}
		}
	}
}

func TestBlocksRefuse(t *testing.T) {
	for name, f := range map[string]func(){
		"the largest":  func() { Fold(Max, Block8, make([]byte, 32), make([]byte, 32)) },
		"half a block": func() { Fold(Sum, Block8, make([]byte, 16), make([]byte, 16)) },
		"few blocks":   func() { Convert(Vector{Block8, make([]byte, 32)}, Of(make([]float32, 32))) },
		"float64":      func() { Convert(Vector{Block8, make([]byte, 32)}, Of(make([]float64, 31))) },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("it was not refused")
				}
			}()
			f()
		})
	}
}

func BenchmarkBlocks(b *testing.B) {
	x := make([]float32, blockNumbers<<13)
	for i := range x {
		x[i] = float32(i)
	}
	for _, l := range levels {
		p := toBlocksOf(l, x)
		for name, f := range map[string]func(){
			"make":  func() { l.toBlocks(p, x) },
			"take":  func() { l.fromBlocks(x, p) },
			"addup": func() { l.folds[Sum][Block8].fold(p, p) },
		} {
			b.Run(l.name+"/"+name, func(b *testing.B) {
				b.SetBytes(int64(4 * len(x)))
				for b.Loop() {
					f()
				}
			})
		}
	}
}
