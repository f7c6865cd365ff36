//go:build !race

package graph

import (
	"math"
	"slices"
)

// This file defines the operators from their formulas, in float64. It uses neither gorgonia nor gorun.

// array is a tensor in row-major order.
type array struct {
	shape []int
	data  []float64
}

func elements(shape []int) int {
	n := 1
	for _, d := range shape {
		n *= d
	}
	return n
}

// eachIndex calls f with every index of the shape, in row-major order.
func eachIndex(shape []int, f func(i []int)) {
	i := make([]int, len(shape))
	for range elements(shape) {
		f(i)
		for axis := len(i) - 1; axis >= 0; axis-- {
			i[axis] = (i[axis] + 1) % shape[axis]
			if i[axis] > 0 {
				break
			}
		}
	}
}

func tabulate(shape []int, f func(i []int) float64) array {
	a := array{shape, make([]float64, 0, elements(shape))}
	eachIndex(shape, func(i []int) { a.data = append(a.data, f(i)) })
	return a
}

// offset ignores the index of an axis of size 1 and the axes that a lacks, so that a is broadcast.
func (a array) offset(i ...int) (at int) {
	for axis, d := range a.shape {
		at *= d
		if d > 1 {
			at += i[axis]
		}
	}
	return at
}

func (a array) at(i ...int) float64 { return a.data[a.offset(i...)] }

func (a array) as(shape ...int) array { return array{shape, a.data} }

func (a array) each(f func(float64) float64) array {
	return tabulate(a.shape, func(i []int) float64 { return f(a.at(i...)) })
}

// zip combines two arrays of one rank, or an array and a scalar. Axes of size 1 are broadcast.
func zip(a, b array, f func(a, b float64) float64) array {
	shape := slices.Clone(a.shape)
	if len(shape) == 0 {
		shape = slices.Clone(b.shape)
	}
	for axis, d := range b.shape {
		shape[axis] = max(shape[axis], d)
	}
	return tabulate(shape, func(i []int) float64 { return f(a.at(i...), b.at(i...)) })
}

// reduce applies f to the elements along the axes, or to all if none is given. The axes keep a size of 1.
func (a array) reduce(f func(line []float64) float64, axes ...int) array {
	out := array{shape: slices.Clone(a.shape)}
	for axis := range out.shape {
		if len(axes) == 0 || slices.Contains(axes, axis) {
			out.shape[axis] = 1
		}
	}
	lines := make([][]float64, elements(out.shape))
	eachIndex(a.shape, func(i []int) { lines[out.offset(i...)] = append(lines[out.offset(i...)], a.at(i...)) })
	for _, line := range lines {
		out.data = append(out.data, f(line))
	}
	return out
}

func total(line []float64) (sum float64) {
	for _, x := range line {
		sum += x
	}
	return sum
}

func average(line []float64) float64 { return total(line) / float64(len(line)) }
func plus(a, b float64) float64      { return a + b }
func minus(a, b float64) float64     { return a - b }
func times(a, b float64) float64     { return a * b }
func over(a, b float64) float64      { return a / b }
func logistic(x float64) float64     { return 1 / (1 + math.Exp(-x)) }

func indicator(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}

func (a array) softmax(axis int) array {
	e := a.each(math.Exp)
	return zip(e, e.reduce(total, axis), over)
}

// sparsemax is the Euclidean projection of each line onto the probability simplex.
func (a array) sparsemax(axis int) array {
	threshold := a.reduce(func(line []float64) float64 {
		slices.Sort(line)
		tau := math.Inf(-1)
		for k := range line {
			tau = max(tau, (total(line[k:])-1)/float64(len(line)-k))
		}
		return tau
	}, axis)
	return zip(a, threshold, func(x, tau float64) float64 { return max(x-tau, 0) })
}

// standardize gives the elements along the axes a mean of 0 and a variance of 1.
func (a array) standardize(eps float64, axes ...int) array {
	d := zip(a, a.reduce(average, axes...), minus)
	return zip(d, zip(d, d, times).reduce(average, axes...),
		func(x, variance float64) float64 { return x / math.Sqrt(variance+eps) })
}

func (a array) permute(axes ...int) array {
	shape, from := make([]int, len(axes)), make([]int, len(axes))
	for i, axis := range axes {
		shape[i] = a.shape[axis]
	}
	return tabulate(shape, func(i []int) float64 {
		for k, axis := range axes {
			from[axis] = i[k]
		}
		return a.at(from...)
	})
}

func (a array) take(axis int, indices ...int) array {
	shape, from := slices.Clone(a.shape), make([]int, len(a.shape))
	shape[axis] = len(indices)
	return tabulate(shape, func(i []int) float64 {
		copy(from, i)
		from[axis] = indices[i[axis]]
		return a.at(from...)
	})
}

func (a array) slice(axis, start, end, step int) array {
	var indices []int
	for i := start; i < min(end, a.shape[axis]); i += step {
		indices = append(indices, i)
	}
	return a.take(axis, indices...)
}

func join(axis int, parts ...array) array {
	shape := slices.Clone(parts[0].shape)
	for _, p := range parts[1:] {
		shape[axis] += p.shape[axis]
	}
	return tabulate(shape, func(i []int) float64 {
		i, rest := slices.Clone(i), parts
		for i[axis] >= rest[0].shape[axis] {
			i[axis] -= rest[0].shape[axis]
			rest = rest[1:]
		}
		return rest[0].at(i...)
	})
}

// contract sums the products of a and b over pairs of axes. The result has the other axes of a, then those of b.
func contract(a, b array, aAxes, bAxes []int) array {
	var shape, inner []int
	i, j := make([]int, len(a.shape)), make([]int, len(b.shape))
	var free []*int
	for axis, d := range a.shape {
		if !slices.Contains(aAxes, axis) {
			shape, free = append(shape, d), append(free, &i[axis])
		}
	}
	for axis, d := range b.shape {
		if !slices.Contains(bAxes, axis) {
			shape, free = append(shape, d), append(free, &j[axis])
		}
	}
	for _, axis := range aAxes {
		inner = append(inner, a.shape[axis])
	}
	return tabulate(shape, func(outer []int) (sum float64) {
		for n, index := range free {
			*index = outer[n]
		}
		eachIndex(inner, func(k []int) {
			for n := range k {
				i[aAxes[n]], j[bAxes[n]] = k[n], k[n]
			}
			sum += a.at(i...) * b.at(j...)
		})
		return sum
	})
}

// multiplyBatches multiplies the matrices in the last two axes of a and b.
func multiplyBatches(a, b array, transA, transB bool) array {
	outer := len(a.shape) - 2
	count := elements(a.shape[:outer])
	var out array
	for n := range count {
		matrix := func(x array) array { return array{x.shape[outer:], x.data[n*len(x.data)/count:]} }
		p := contract(matrix(a), matrix(b), []int{1 - int(indicator(transA))}, []int{int(indicator(transB))})
		out = array{slices.Concat(a.shape[:outer], p.shape), append(out.data, p.data...)}
	}
	return out
}

// window is a sliding window over the last two axes of images. The padding is top, bottom, left, right.
type window struct {
	kernel, stride, dilation [2]int
	pad                      [4]int
}

// patches returns rows × height × width × channels × kernel height × kernel width, with fill for the padding.
func (w window) patches(x array, fill float64) array {
	shape := []int{x.shape[0], 0, 0, x.shape[1], w.kernel[0], w.kernel[1]}
	for k := range 2 {
		shape[1+k] = (x.shape[2+k]+w.pad[2*k]+w.pad[2*k+1]-w.dilation[k]*(w.kernel[k]-1)-1)/w.stride[k] + 1
	}
	return tabulate(shape, func(i []int) float64 {
		row := i[1]*w.stride[0] + i[4]*w.dilation[0] - w.pad[0]
		column := i[2]*w.stride[1] + i[5]*w.dilation[1] - w.pad[2]
		if row < 0 || row >= x.shape[2] || column < 0 || column >= x.shape[3] {
			return fill
		}
		return x.at(i[0], i[3], row, column)
	})
}

func (w window) convolve(x, filter array) array {
	return contract(w.patches(x, 0), filter, []int{3, 4, 5}, []int{1, 2, 3}).permute(0, 3, 1, 2)
}

func (w window) pool(x array, fill float64, f func([]float64) float64) array {
	return w.patches(x, fill).reduce(f, 4, 5).permute(0, 3, 1, 2, 4, 5)
}

// ctcLoss is minus the logarithm of the probability of all paths through p, steps × labels, that read
// the target once repeats and blanks (label 0) are removed.
func ctcLoss(p array, target []int) array {
	var sum float64
	eachIndex(slices.Repeat(p.shape[1:], p.shape[0]), func(path []int) {
		read := slices.DeleteFunc(slices.Compact(slices.Clone(path)), func(label int) bool { return label == 0 })
		if !slices.Equal(read, target) {
			return
		}
		probability := 1.0
		for step, label := range path {
			probability *= p.at(step, label)
		}
		sum += probability
	})
	return array{data: []float64{-math.Log(sum)}}
}
