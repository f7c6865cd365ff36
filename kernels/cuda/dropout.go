package cuda

// Dropout sets each of rows × n elements to 0 with probability p, and to x/(1−p) otherwise. The mask depends only
// on the row's key and the position in the row, and matches vec.Dropout. keys holds one uint64 per row in device
// memory, so that a graph can be replayed with different keys. A row with key 0 is padding and is set to 0.
func Dropout(s *Stream, dst, x, keys Pointer, p float32, rows, n int) error {
	return s.launch("dropout", s.over(rows*n), at(dst), at(x), at(keys), number((1-p)*(1<<24)), number(1/(1-p)), size(rows*n), size(n))
}
