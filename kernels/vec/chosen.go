package vec

import "unsafe"

// Dots sets dst[i] to the dot product of x and row which[i] of rows. Each row has len(x) elements. A row's result
// does not depend on which other rows are selected.
func Dots(dst, x, rows []float32, which []int32) { fastest.dots.on(dst, x, rows, which) }

// SquaredDistances is like Dots, but computes Σ (x − row)².
func SquaredDistances(dst, x, rows []float32, which []int32) {
	fastest.squaredDistances.on(dst, x, rows, which)
}

func (f chosen) on(dst, x, rows []float32, which []int32) {
	which = which[:len(dst)]
	if len(x) == 0 {
		clear(dst)
		return
	}
	for _, row := range which {
		_ = rows[int(row)*len(x)+len(x)-1]
	}
	for len(dst) > 0 {
		count := len(dst)
		if count*len(x) > maxPerCall {
			count = max(maxPerCall/len(x), 1)
			pause()
		}
		f(&dst[0], &x[0], &rows[0], &which[0], count, len(x))
		dst, which = dst[count:], which[count:]
	}
}

// portableChosen returns a pure Go kernel that applies compare, such as a dot product, to the vector x and each
// selected row of a matrix.
func portableChosen(compare func(x, y *float32, n int) float32) chosen {
	return func(dst, x, rows *float32, which *int32, count, n int) {
		out := slice(dst, count)
		for i, row := range unsafe.Slice(which, count) {
			out[i] = compare(x, &slice(rows, (int(row)+1)*n)[int(row)*n], n)
		}
	}
}

func portableSquaredDistance(x, y *float32, n int) float32 {
	sum, ys := 0.0, slice(y, n)
	for i, v := range slice(x, n) {
		d := float64(v) - float64(ys[i])
		sum += d * d
	}
	return float32(sum)
}
