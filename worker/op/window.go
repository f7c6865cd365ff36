package op

import (
	"fmt"

	"github.com/gorun-ml/gorun/kernels/conv"
)

// window is the size, stride and padding of a pooling window, each for height and width.
type window struct{ kernel, stride, padding [2]int }

func newWindow(kernel, stride, padding [2]int) window {
	for i, s := range stride {
		if s == 0 {
			stride[i] = kernel[i]
		}
	}
	return window{kernel, stride, padding}
}

// shape returns the output shape of pooling with w.
func (w window) shape(name string, in []Shape) (Shape, error) {
	if len(in) != 1 || len(in[0]) != 4 {
		return nil, fmt.Errorf("%s of %v: want one operand, rows × channels × height × width", name, in)
	}
	s := append(Shape{}, in[0]...)
	for i := range 2 {
		if w.kernel[i] < 1 || w.stride[i] < 1 || w.padding[i] < 0 || 2*w.padding[i] > w.kernel[i] {
			return nil, fmt.Errorf("%s: window %v, stride %v, padding %v: sizes must be 1 or more, padding at most half of the window",
				name, w.kernel, w.stride, w.padding)
		}
		s[2+i] = conv.Size(s[2+i], w.kernel[i], w.stride[i], w.padding[i], 1)
		if s[2+i] < 1 {
			return nil, fmt.Errorf("%s: a window of %v doesn't fit %v with padding %v", name, w.kernel, in[0], w.padding)
		}
	}
	return s, nil
}

// span returns the range of input pixels that a pooling window covers in dimension i (0 for height, 1 for width).
// The second argument is the window's output index, and size is the input's size in that dimension.
func (w window) span(i, at, size int) (from, to int) {
	from = at*w.stride[i] - w.padding[i]
	return max(0, from), min(size, from+w.kernel[i])
}

// is2x2 reports whether w is 2 × 2 with stride 2 and no padding. This common case has a fast path.
func (w window) is2x2() bool {
	return w == window{kernel: [2]int{2, 2}, stride: [2]int{2, 2}}
}
