package cuda

// A Norm describes a layer norm over rows of N elements: (x − mean)/√(variance + Eps)·gain + offset. If RMS is set,
// the mean is not subtracted, and the offset and means arguments are unused.
type Norm struct {
	Rows, N int
	Eps     float32
	RMS     bool
}

// Normalize normalizes x. It stores each row's 1/√(variance + Eps) in rates and its mean in means.
func Normalize(s *Stream, dst, rates, means, x, gain, offset Pointer, n Norm) error {
	return s.launch("normalize", blocks(n.Rows, n.N), at(dst), at(rates), at(means), at(x), at(gain), at(offset), size(n.N), number(n.Eps), whether(n.RMS))
}

// NormalizeGradient computes the gradient of x from the output gradient g. rates and means are the inverse standard
// deviations and the means that Normalize stored. dst may be g.
func NormalizeGradient(s *Stream, dst, g, x, gain, rates, means Pointer, n Norm) error {
	return s.launch("normalizeGradient", blocks(n.Rows, n.N), at(dst), at(g), at(x), at(gain), at(rates), at(means), size(n.N), whether(n.RMS))
}

// GainGradient computes the gradient of a layer norm's gain (its scale parameter). The offset needs no such
// function, because its gradient is the sum of g's rows.
func GainGradient(s *Stream, dst, g, x, rates, means Pointer, n Norm) error {
	shared := grid{(n.N + 31) / 32, 1, 1, 1024}
	shared.y = s.device.shares(shared.x, 32*n.Rows, n.N)
	if err := s.launch("gainGradient", shared, at(s.scratch), at(g), at(x), at(rates), at(means), size(n.Rows), size(n.N), whether(n.RMS)); err != nil {
		return err
	}
	return s.launch("reduceParts", s.over(n.N), size(int(Sum)), at(dst), at(s.scratch), size(n.N), size(n.Rows), size(shared.y))
}
