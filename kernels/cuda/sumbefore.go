package cuda

// SumBefore computes the exclusive cumulative sum of each row of the rows × n matrix x, from the row's end if
// reverse is set. dst may be x.
func SumBefore(s *Stream, dst, x Pointer, rows, n int, reverse bool) error {
	if n == 0 {
		return nil
	}
	return s.launch("sumBefore", s.over(rows), at(dst), at(x), size(rows*n), size(n), whether(reverse))
}
