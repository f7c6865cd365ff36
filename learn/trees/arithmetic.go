package trees

import "math"

// Results must not depend on the CPU, but math.Exp does, and Go emits fused multiply-adds where it can. This
// package therefore implements exp and log itself, and wraps each product that feeds an addition in float64(),
// which prevents fusion.

// exp returns eˣ with a relative error of 10⁻⁸. It clamps x to ±700.
func exp(x float64) float64 {
	if x < -700 {
		x = -700
	} else if x > 700 {
		x = 700
	}
	const rounder = 3 << 51 // adding it rounds to an integer, which ends up in the low bits
	k := float64(x*math.Log2E) + rounder
	r := x - float64((k-rounder)*math.Ln2)
	r2 := float64(r * r)
	low := 1 + r + float64(r2*(1.0/2+float64(r*(1.0/6))))
	high := 1.0/24 + float64(r*(1.0/120)) + float64(r2*(1.0/720+float64(r*(1.0/5040))))
	return float64((low + float64(float64(r2*r2)*high)) * math.Float64frombits((math.Float64bits(k)+1023)<<52))
}

// log is the natural logarithm of a positive x, to 10⁻¹².
func log(x float64) float64 {
	m, k := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, k = m+m, k-1
	}
	s := (m - 1) / (m + 1)
	s2, series := float64(s*s), 0.0
	for _, c := range [...]float64{2.0 / 13, 2.0 / 11, 2.0 / 9, 2.0 / 7, 2.0 / 5, 2.0 / 3, 2} {
		series = float64(series*s2) + c
	}
	return float64(float64(k)*math.Ln2) + float64(s*series)
}

// logSum accumulates weighted logarithms of values from 1 to 10⁵⁰. Values with weight 1 are multiplied instead,
// which avoids most calls to log.
type logSum struct{ sum, product float64 }

func (l *logSum) add(x, weight float64) {
	if weight != 1 || l.product > 1e250 {
		l.sum += float64(weight * log(x))
		l.sum, l.product = l.total(), 1
		return
	}
	l.product *= x
}

func (l *logSum) total() float64 {
	if l.product == 1 {
		return l.sum
	}
	return l.sum + log(l.product)
}

// The purposes of random numbers, each of which gets its own key (see key). A random number depends only on the key
// and an index, such as a row number, and never on the rank or thread.
const (
	forRounding = iota
	forRows
	forColumns
	forFolds
)

// key derives the random key for one purpose, such as forRows, from the seed and the number of a round or tree.
func key(seed uint64, purpose, number int) uint64 { return random(random(seed, purpose), number) }

// random returns element i of the SplitMix64 sequence seeded with key.
func random(key uint64, i int) uint64 {
	x := key + uint64(i+1)*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
