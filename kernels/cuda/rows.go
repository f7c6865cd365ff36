package cuda

// Lines describes a tensor as Outer × N × Inner, where N is the size of the axis to operate along. Rows of n
// elements are Lines{rows, n, 1}.
type Lines struct{ Outer, N, Inner int }

// blocks returns a launch grid with one thread block for each row of n elements. The first argument is the number
// of rows. The block size grows with n, from 32 to 512 threads.
func blocks(lines, n int) grid {
	threads := 32
	for threads < 512 && threads*4 < n {
		threads *= 2
	}
	return grid{lines, 1, 1, threads}
}

// Softmax computes eˣ / Σ eˣ along each line, or its logarithm if log is set. dst may be x.
func Softmax(s *Stream, dst, x Pointer, l Lines, log bool) error {
	return s.launch("softmax", blocks(l.Outer*l.Inner, l.N), at(dst), at(x), size(l.N), size(l.Inner), whether(log))
}

// SoftmaxGradient computes the input gradient of a softmax or log-softmax from its output y and the output gradient
// g. dst may be g.
func SoftmaxGradient(s *Stream, dst, y, g Pointer, l Lines, log bool) error {
	return s.launch("softmaxGradient", blocks(l.Outer*l.Inner, l.N), at(dst), at(y), at(g), size(l.N), size(l.Inner), whether(log))
}
