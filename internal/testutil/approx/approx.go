// Package approx compares floating-point results in tests and benchmarks so that NaN fails.
//
// Every ordered comparison with NaN is false, so a check such as math.Abs(got-want) > tolerance
// passes when got is NaN. Here a value that is not finite is infinitely far from every value,
// including itself.
package approx

import "math"

// Float is a floating-point type.
type Float interface{ ~float32 | ~float64 }

// Diff returns |got-want|, or +Inf if either is NaN or infinite. It never returns NaN, so a non-finite value is not
// lost when the caller takes the maximum of several differences.
func Diff[T Float](got, want T) float64 {
	d := math.Abs(float64(got) - float64(want))
	if math.IsNaN(d) {
		return math.Inf(1)
	}
	return d
}

// Equal reports whether got and want are finite and differ by at most tolerance.
func Equal[T Float](got, want T, tolerance float64) bool {
	d := Diff(got, want)
	return d <= tolerance && !math.IsInf(d, 1)
}

// Close is like Equal, but the tolerance is relative to want where |want| > 1.
func Close[T Float](got, want T, tolerance float64) bool {
	return Equal(got, want, tolerance*max(1, math.Abs(float64(want))))
}

// MaxDiff returns the largest Diff of corresponding elements, or +Inf if the lengths differ.
func MaxDiff[T Float](got, want []T) float64 {
	if len(got) != len(want) {
		return math.Inf(1)
	}
	var worst float64
	for i := range want {
		worst = max(worst, Diff(got[i], want[i]))
	}
	return worst
}

// MaxRelDiff returns MaxDiff divided by the largest magnitude in want, or by floor if that is
// larger. It never returns NaN.
func MaxRelDiff[T Float](got, want []T, floor float64) float64 {
	worst := MaxDiff(got, want)
	if worst == 0 || math.IsInf(worst, 1) {
		return worst
	}
	scale := floor
	for _, w := range want {
		scale = max(scale, math.Abs(float64(w)))
	}
	return worst / scale
}
