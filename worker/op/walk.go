package op

// walk iterates over two tensors in lockstep, one innermost row at a time. Their strides a and b may differ, so the
// second tensor can be a reduction, broadcast or transpose of the first.
type walk struct {
	n          int
	size, a, b [maxDims]int
	at         [maxDims]int
}

// add appends a dimension of the given size, whose strides in the two tensors are a and b. It merges the dimension
// with the previous one if both strides allow that.
func (w *walk) add(size, a, b int) {
	if size == 1 {
		return
	}
	if k := w.n - 1; k >= 0 && w.a[k] == a*size && w.b[k] == b*size {
		w.size[k], w.a[k], w.b[k] = w.size[k]*size, a, b
		return
	}
	w.size[w.n], w.a[w.n], w.b[w.n] = size, a, b
	w.n++
}

// inner returns the size of the innermost dimension and its two strides.
func (w *walk) inner() (size, a, b int) {
	if w.n == 0 {
		return 1, 1, 1
	}
	return w.size[w.n-1], w.a[w.n-1], w.b[w.n-1]
}

// rows calls f for each innermost row, with the offsets at which the row starts in the two tensors.
func (w *walk) rows(f func(a, b int)) {
	outer := max(w.n-1, 0)
	clear(w.at[:])
	var a, b int
	for {
		f(a, b)
		k := outer - 1
		for ; k >= 0; k-- {
			w.at[k]++
			a, b = a+w.a[k], b+w.b[k]
			if w.at[k] < w.size[k] {
				break
			}
			a, b = a-w.a[k]*w.size[k], b-w.b[k]*w.size[k]
			w.at[k] = 0
		}
		if k < 0 {
			return
		}
	}
}

// stridesOf returns the strides of a contiguous tensor.
func stridesOf(s Shape) (strides [maxDims]int) {
	step := 1
	for i := len(s) - 1; i >= 0; i-- {
		strides[i] = step
		step *= s[i]
	}
	return strides
}
