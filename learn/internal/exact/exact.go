// Package exact implements reproducible floating-point summation: a total depends neither on the order of the terms
// nor on how they are distributed across ranks.
//
// Terms are converted to fixed point and split into 40-bit digits. Digits of the same significance are added as
// integers, without carries. A Sum keeps only three digit positions, starting from the highest that any of its
// terms reaches. A term that needs a higher position shifts this window up and drops the lowest digit. The result
// is the same no matter when that term is added (Demmel and Nguyen 2015, "Parallel reproducible summation"). At
// least 80 bits below the largest term are kept, and a total can hold 2²³ terms.
package exact

import (
	"math"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/kernels"
)

const (
	digitBits = 40
	digits    = 3
	// Beyond these positions, a digit's unit or its inverse is not representable in float64. Terms below 2⁻¹⁰⁰⁰
	// count as 0.
	lowestTop  = -22
	highestTop = 25
)

// A Sum is a vector of accumulators whose totals don't depend on the order of the terms. They share one fixed-point
// scale, which the largest term determines. It is not safe for concurrent use.
type Sum struct {
	digits []int64 // three per total, most significant first
	top    int     // all terms so far were below 2^(top·digitBits)
	bound  float64 // 2^(top·digitBits)
	unit   float64 // scales a term so that its integer part is the highest digit
	broken bool    // a term was not finite, or was beyond 2¹⁰⁰⁰
}

// New returns a Sum of n totals, each initialized to 0.
func New(n int) *Sum {
	s := &Sum{digits: make([]int64, digits*n)}
	s.place(lowestTop)
	return s
}

// Reset sets all totals to 0.
func (s *Sum) Reset() {
	clear(s.digits)
	s.broken = false
	s.place(lowestTop)
}

func (s *Sum) place(top int) {
	s.top, s.bound, s.unit = top, math.Ldexp(1, top*digitBits), math.Ldexp(1, (1-top)*digitBits)
}

// raise increases the scale of s so that it can hold terms below 2^(top·digitBits), dropping the lowest digits of
// each total. It does nothing if the scale is already that large.
func (s *Sum) raise(top int) {
	by := min(top-s.top, digits)
	if by <= 0 {
		return
	}
	for d := s.digits; len(d) > 0; d = d[digits:] {
		copy(d[by:digits], d)
		clear(d[:by])
	}
	s.place(top)
}

// admit raises the fixed-point scale of s to fit the term x. If x is too large or not finite, it returns false and
// marks s so that all totals read as NaN.
func (s *Sum) admit(x float64) bool {
	_, exponent := math.Frexp(x)
	top := (exponent-lowestTop*digitBits+digitBits-1)/digitBits + lowestTop
	if math.IsNaN(x) || math.IsInf(x, 0) || top > highestTop {
		s.broken = true
		return false
	}
	s.raise(top)
	return true
}

// Add adds each x[i] to the total with index at+i.
func (s *Sum) Add(at int, x []float64) { add(s, at, x) }

// Add32 is Add for float32.
func (s *Sum) Add32(at int, x []float32) { add(s, at, x) }

// AddAt adds x to total i.
func (s *Sum) AddAt(i int, x float64) { add(s, i, []float64{x}) }

func add[T float32 | float64](s *Sum, at int, xs []T) {
	to := s.digits[digits*at : digits*(at+len(xs))]
	for i, v := range xs {
		x := float64(v)
		if x == 0 || !(math.Abs(x) < s.bound) && !s.admit(x) {
			continue
		}
		// Each operation is exact: it multiplies by a power of two or subtracts the integer part.
		x *= s.unit
		high := int64(x)
		x = (x - float64(high)) * (1 << digitBits)
		middle := int64(x)
		d := (*[digits]int64)(to[digits*i:])
		d[0] += high
		d[1] += middle
		d[2] += int64((x - float64(middle)) * (1 << digitBits))
	}
}

// Merge adds the totals of other to those of s. Both must have the same length. It first brings both to the larger
// of their fixed-point scales, so it may modify other.
func (s *Sum) Merge(other *Sum) {
	s.raise(other.top)
	other.raise(s.top)
	s.broken = s.broken || other.broken
	for i, d := range other.digits {
		s.digits[i] += d
	}
}

// Read rounds this Sum's totals to float64 and writes them to out. All are NaN if any term was not finite.
func (s *Sum) Read(out []float64) {
	const mask = 1<<digitBits - 1
	for i := range out {
		d := (*[digits]int64)(s.digits[digits*i:])
		sign := 1.0
		high, middle, low := carried(d[0], d[1], d[2])
		if high < 0 { // digits of one sign don't cancel when they are rounded
			sign = -1
			high, middle, low = carried(-d[0], -d[1], -d[2])
		}
		fraction := (float64(middle&mask) + float64(low&mask)/(1<<digitBits)) / (1 << digitBits)
		out[i] = sign * (float64(high) + fraction) / s.unit
		if s.broken {
			out[i] = math.NaN()
		}
	}
}

// carried performs the carries between a total's three 40-bit digits: it adds the overflow of each digit to the
// next higher one.
func carried(high, middle, low int64) (h, m, l int64) {
	middle += low >> digitBits
	return high + middle>>digitBits, middle, low
}

// Ranks is the subset of worker.Session that Total needs.
type Ranks interface {
	Comm() *collective.Comm
	Waiting(on bool)
	AllSum(vectors ...kernels.Vector) error
}

// Total all-reduces s in place, and writes the totals over all ranks to out. It is collective.
func (s *Sum) Total(r Ranks, out []float64) error {
	agreed := []int64{int64(s.top), 0}
	if s.broken {
		agreed[1] = 1
	}
	r.Waiting(true)
	err := r.Comm().AllReduce(kernels.Of(agreed), kernels.Max)
	r.Waiting(false)
	if err != nil {
		return err
	}
	s.raise(int(agreed[0]))
	s.broken = agreed[1] != 0
	if err := r.AllSum(kernels.Of(s.digits)); err != nil {
		return err
	}
	s.Read(out)
	return nil
}
