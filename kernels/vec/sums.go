package vec

import (
	"math"

	"github.com/gorun-ml/gorun/internal/sys/parallel"
)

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
	if len(dst) == 0 {
		return
	}
	type operands struct{ dst, x, row []float32 }
	rows := (len(dst) + len(row) - 1) / len(row)
	parallel.For(rows, parallel.Elements(len(dst)), operands{dst, x, row}, func(o operands, _ *parallel.Thread, lo, hi int) {
		n := len(o.row)
		for i := lo * n; i < hi*n; i += n {
			fastest.add.on(o.dst[i:][:n], o.x[i:], o.row)
		}
	})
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
