package vec

import (
	"math"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// TestThreefry checks the answers that come with Random123.
func TestThreefry(t *testing.T) {
	for _, c := range [][6]uint32{
		{0, 0, 0, 0, 0x9d1c5ec6, 0x8bd50731},
		{0xffffffff, 0xffffffff, 0xffffffff, 0xffffffff, 0xfd36d048, 0x2d17272c},
		{0x13198a2e, 0x03707344, 0x243f6a88, 0x85a308d3, 0xba3e4725, 0xf27d669e},
	} {
		if a, b := threefry(c[0], c[1], c[2], c[3]); a != c[4] || b != c[5] {
			t.Errorf("threefry with key %x %x of %x %x is %x %x, want %x %x", c[0], c[1], c[2], c[3], a, b, c[4], c[5])
		}
	}
}

// TestDropoutIsTheSameEverywhere because ranks may have different processors.
func TestDropoutIsTheSameEverywhere(t *testing.T) {
	x := make([]float32, 3_001)
	for i := range x {
		x[i] = float32(i + 1)
	}
	want, got := make([]float32, len(x)), make([]float32, len(x))
	for _, p := range []float32{0, 0.1, 0.5, 0.999} {
		levels[0].drop(want, x, 0x0123_4567_89AB_CDEF, p)
		for _, l := range levels[1:] {
			l.drop(got, x, 0x0123_4567_89AB_CDEF, p)
			for i := range want {
				if got[i] != want[i] {
					t.Fatalf("%s: element %d is %g, want %g as in Go", l.name, i, got[i], want[i])
				}
			}
		}
	}
}

func TestDropoutDropsItsShare(t *testing.T) {
	const n = 50_000
	ones, got := make([]float32, n), make([]float32, n)
	for i := range ones {
		ones[i] = 1
	}
	for _, p := range []float32{0, 0.1, 0.5, 0.9} {
		kept, pairs := 0.0, 0.0
		Dropout(got, ones, 7, p)
		for i, v := range got {
			if v == 0 {
				continue
			}
			if want := 1 / (1 - p); v != want {
				t.Fatalf("with p = %g a kept 1 became %g, want %g", p, v, want)
			}
			kept++
			if i > 0 && got[i-1] != 0 {
				pairs++
			}
		}
		q := float64(1 - p)
		for what, c := range map[string][2]float64{"elements": {kept, q}, "neighbours": {pairs, q * q}} {
			if deviation := math.Sqrt(n * c[1] * (1 - c[1])); !approx.Equal(c[0], n*c[1], 5*deviation+2) {
				t.Errorf("with p = %g, %g of %d %s were kept, want about %g", p, c[0], n, what, n*c[1])
			}
		}
	}
}
