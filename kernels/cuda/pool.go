package cuda

// A Window describes a pooling operation. The input has Planes (rows × channels) planes of H × W elements, and each
// output plane is OutH × OutW.
type Window struct {
	Planes, H, W, OutH, OutW int
	Kernel, Stride, Padding  [2]int // vertical, horizontal
}

func (w Window) launch(s *Stream, kernel string, n int, places ...Pointer) error {
	list := s.list[:0]
	for _, p := range places {
		list = append(list, at(p))
	}
	return s.launch(kernel, s.over(n), append(list, size(n), size(w.H), size(w.W), size(w.OutH), size(w.OutW),
		size(w.Kernel[0]), size(w.Kernel[1]), size(w.Stride[0]), size(w.Stride[1]), size(w.Padding[0]), size(w.Padding[1]))...)
}

func (w Window) results() int { return w.Planes * w.OutH * w.OutW }

func (w Window) pixels() int { return w.Planes * w.H * w.W }

// MaxPool computes the maximum of each window and stores its index within the plane in found, as a float32. On a
// tie, the first element wins. NaN counts as the largest value.
func MaxPool(s *Stream, dst, found, x Pointer, w Window) error {
	return w.launch(s, "maxPool", w.results(), dst, found, x)
}

// MaxPoolGradient computes the input gradient of [MaxPool] from the output gradient g. Each element of g goes to
// the position of its window's maximum, which MaxPool stored in found.
func MaxPoolGradient(s *Stream, dst, found, g Pointer, w Window) error {
	return w.launch(s, "maxPoolGradient", w.pixels(), dst, found, g)
}

// AvgPool computes the mean of each window. Padding counts as zeros.
func AvgPool(s *Stream, dst, x Pointer, w Window) error {
	return w.launch(s, "avgPool", w.results(), dst, x)
}

// AvgPoolGradient distributes each gradient evenly over its window.
func AvgPoolGradient(s *Stream, dst, g Pointer, w Window) error {
	return w.launch(s, "avgPoolGradient", w.pixels(), dst, g)
}
