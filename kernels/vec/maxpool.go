package vec

// MaxPool2x2 sets dst to the maxima of the 2 × 2 windows, at stride 2, of the image x, and indices to their indices
// in x. x is (height, width), with at most 2²⁴ pixels. dst and indices are (height/2, width/2), rounded down, and
// must not overlap x. Ties go to the first element, and NaN counts as the maximum.
func MaxPool2x2(dst, indices, x []float32, height, width int) {
	fastest.maxPool.on(dst, indices, x, height, width)
}

func (f pooling) on(dst, indices, x []float32, height, width int) {
	rows, n := height/2, width/2
	if rows == 0 || n == 0 {
		return
	}
	_, _, _ = dst[rows*n-1], indices[rows*n-1], x[height*width-1]
	for i := 0; i < rows; {
		count := rows - i
		if 2*count*width > maxPerCall {
			count = max(maxPerCall/(2*width), 1)
			pause()
		}
		first := 2 * i * width
		f(&dst[i*n], &indices[i*n], &x[first], first, count, width)
		i += count
	}
}

func portableMaxPool(dst, indices, x *float32, first, rows, width int) {
	n, image := width/2, slice(x, 2*rows*width)
	for i := range rows {
		upper, lower := image[2*i*width:][:2*n], image[(2*i+1)*width:][:2*n]
		tops, places := slice(dst, rows*n)[i*n:][:n], slice(indices, rows*n)[i*n:][:n]
		for j := range tops {
			a, b, c, d := upper[2*j], upper[2*j+1], lower[2*j], lower[2*j+1]
			// The comparisons are negated so that a NaN is selected, and a NaN that was selected stays.
			offsetA, offsetC := 0, width
			if !(b <= a) && a == a {
				a, offsetA = b, 1
			}
			if !(d <= c) && c == c {
				c, offsetC = d, width+1
			}
			if !(c <= a) && a == a {
				a, offsetA = c, offsetC
			}
			tops[j], places[j] = a, float32(first+2*i*width+2*j+offsetA)
		}
	}
}
