package vec

import "math"

// Sum returns Σ x.
func Sum(x []float32) float32 { return fastest.sum.of(x) }

// SumSquares returns Σ x².
func SumSquares(x []float32) float32 { return fastest.sumSquares.of(x) }

// SumDeviations returns Σ (x − mean)².
func SumDeviations(x []float32, mean float32) float32 { return fastest.sumDeviations.of(x, mean) }

// Dot returns Σ x·y.
func Dot(x, y []float32) float32 {
	if len(x) == 0 {
		return 0
	}
	return fastest.dot(&x[0], &y[:len(x)][0], len(x))
}

// Max returns the largest element of x. It returns −∞ if x is empty, and NaN if x contains a NaN.
func Max(x []float32) float32 {
	if len(x) == 0 {
		return float32(math.Inf(-1))
	}
	return fastest.largest.of(x)
}

// SumRows adds all rows of x to dst. Each row has len(dst) elements.
func SumRows(dst, x []float32) {
	if n := len(dst); n > 0 && len(x) >= n {
		fastest.addRows(&dst[0], &x[0], len(x)/n, n)
	}
}

// AddRow sets dst to x with row added to each of its rows.
func AddRow(dst, x, row []float32) {
	for n := len(row); len(dst) > 0; dst, x = dst[n:], x[n:] {
		fastest.add.on(dst[:n], x, row)
	}
}

func (f sum) of(x []float32) float32 {
	if len(x) == 0 {
		return 0
	}
	return f(&x[0], len(x))
}

func (f sumAbout) of(x []float32, about float32) float32 {
	if len(x) == 0 {
		return 0
	}
	return f(&x[0], about, len(x))
}
