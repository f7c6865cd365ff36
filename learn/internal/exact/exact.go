// Package exact implements reproducible floating-point summation: a total depends neither on the order of the terms
// nor on how they are distributed across ranks.
//
// Terms are converted to fixed point and split into 40-bit digits. Digits of the same significance are added as
// integers, without carries. Each total keeps only three digit positions, starting from the highest that any of its
// terms reaches. A term that needs a higher position shifts this window up and drops the lowest digit. The result
// is the same no matter when that term is added (Demmel and Nguyen 2015, "Parallel reproducible summation"). At
// least 80 bits below a total's largest term are kept, and a total can hold 2²³ terms.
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

// A scale is the position of a total's highest digit, counted from lowestTop. All of the total's terms so far were
// below 2^((lowestTop+scale)·digitBits).
type scale = uint8

// unit returns the power of two that scales a term so that its integer part is the highest digit.
func unit(at scale) float64 {
	return math.Float64frombits(uint64(1023+(1-lowestTop-int(at))*digitBits) << 52)
}

// A Sum is a vector of accumulators whose totals don't depend on the order of the terms. Each total has its own
// fixed-point scale, so totals of any magnitudes can share a Sum. It is not safe for concurrent use.
type Sum struct {
	digits []int64 // three per total, most significant first
	scales []scale // one per total
	agreed []scale // the memory in which Total all-reduces the scales, followed by broken
	broken bool    // a term was not finite, or was beyond 2¹⁰⁰⁰
}

// New returns a Sum of n totals, each initialized to 0.
func New(n int) *Sum {
	return &Sum{digits: make([]int64, digits*n), scales: make([]scale, n)}
}

// Reset sets all totals to 0.
func (s *Sum) Reset() {
	clear(s.digits)
	clear(s.scales)
	s.broken = false
}

// scaleOf returns the lowest scale that fits the term x. For NaN and ±Inf, that is beyond the highest scale.
func scaleOf(x float64) scale {
	exponent := int(math.Float64bits(x)>>52&0x7ff) - 1022 // as from math.Frexp
	return scale(uint(max(exponent-lowestTop*digitBits, 0)+digitBits-1) / digitBits)
}

// raise increases the scale of total i to at least the given one, and drops the digits that no longer fit. It does
// not branch, because with sparse terms the branch would be mispredicted.
func (s *Sum) raise(i int, least scale) {
	d, from := (*[digits]int64)(s.digits[digits*i:]), int(s.scales[i])
	by := max(int(least)-from, 0)
	padded := [2 * digits]int64{digits: d[0], d[1], d[2]}
	at := digits - min(by, digits)
	d[0], d[1], d[2], s.scales[i] = padded[at], padded[at+1], padded[at+2], scale(from+by)
}

// Add adds each x[i] to the total with index at+i.
func (s *Sum) Add(at int, x []float64) { add(s, at, x) }

// Add32 is Add for float32.
func (s *Sum) Add32(at int, x []float32) { add(s, at, x) }

// AddAt adds x to total i.
func (s *Sum) AddAt(i int, x float64) { add(s, i, []float64{x}) }

func add[T float32 | float64](s *Sum, at int, xs []T) {
	to, scales := s.digits[digits*at:digits*(at+len(xs))], s.scales[at:][:len(xs)]
	for i, v := range xs {
		if v == 0 {
			continue
		}
		least := scaleOf(float64(v))
		if least > highestTop-lowestTop {
			s.broken = true
			continue
		}
		s.raise(at+i, least)
		// Each operation is exact: it multiplies by a power of two or subtracts the integer part.
		x := float64(v) * unit(scales[i])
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
	for i, theirs := range other.scales {
		if own := s.scales[i]; own != theirs {
			s.raise(i, theirs)
			other.raise(i, own)
		}
	}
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
		out[i] = sign * (float64(high) + fraction) / unit(s.scales[i])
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
	n := len(s.scales)
	s.agreed = append(append(s.agreed[:0], s.scales...), 0)
	if s.broken {
		s.agreed[n] = 1
	}
	r.Waiting(true)
	err := r.Comm().AllReduce(kernels.Of(s.agreed), kernels.Max)
	r.Waiting(false)
	if err != nil {
		return err
	}
	for i, to := range s.agreed[:n] {
		if to != s.scales[i] {
			s.raise(i, to)
		}
	}
	s.broken = s.agreed[n] != 0
	if err := r.AllSum(kernels.Of(s.digits)); err != nil {
		return err
	}
	s.Read(out)
	return nil
}
