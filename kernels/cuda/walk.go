package cuda

import (
	"fmt"
	"slices"
)

// maxAxes is the maximum number of tensor dimensions that the strided GPU kernels support, after contiguous
// dimensions are merged.
const maxAxes = 8

// A walk describes a strided iteration for a GPU kernel. Along each axis it has a size and two strides, a and b, so
// that it can index two tensors at once. The CUDA source defines the same struct.
type walk struct {
	n          int
	size, a, b [maxAxes]int
}

// add appends an axis. It merges the axis with the previous one if both strides allow, because fewer axes are
// faster.
func (w *walk) add(size, a, b int) error {
	if size == 1 {
		return nil
	}
	if k := w.n - 1; k >= 0 && w.a[k] == a*size && w.b[k] == b*size {
		w.size[k], w.a[k], w.b[k] = w.size[k]*size, a, b
		return nil
	}
	if w.n == maxAxes {
		return fmt.Errorf("the GPU kernels support at most %d dimensions", maxAxes)
	}
	w.size[w.n], w.a[w.n], w.b[w.n] = size, a, b
	w.n++
	return nil
}

// count returns the number of elements.
func (w *walk) count() int {
	n := 1
	for _, size := range w.size[:w.n] {
		n *= size
	}
	return n
}

// arguments appends w to a kernel's arguments.
func (w *walk) arguments(to []argument) []argument {
	to = append(to, size(w.n))
	for _, list := range [...]*[maxAxes]int{&w.size, &w.a, &w.b} {
		for _, n := range list {
			to = append(to, argument{bits: uint64(n)})
		}
	}
	return to
}

// An Axis holds the size of a tensor dimension and its stride, in elements, in the destination and in the source.
type Axis struct{ Size, To, From int }

// Arrange performs a strided copy from x to dst. It can transpose, extract a slice or write into a slice. It
// broadcasts along an axis whose source stride, Axis.From, is 0.
func Arrange(s *Stream, dst, x Pointer, axes ...Axis) error {
	var w walk
	for _, a := range axes {
		if err := w.add(a.Size, a.To, a.From); err != nil {
			return fmt.Errorf("arrange %v: %w", slices.Clone(axes), err)
		}
	}
	n := w.count()
	return s.launch("arrange", s.over(n), w.arguments(append(s.list[:0], at(dst), at(x), size(n)))...)
}
