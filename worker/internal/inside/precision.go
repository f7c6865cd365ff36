package inside

// Narrow rounds from to float32 and stores it in to, which must be at least as long.
func Narrow(to []float32, from []float64) {
	for i, x := range from {
		to[i] = float32(x)
	}
}

// AddWidened adds from to the elements of to, which must be at least as long.
func AddWidened(to []float64, from []float32) {
	for i, x := range from {
		to[i] += float64(x)
	}
}

// Finite64 reports whether x has no NaN and no infinity.
func Finite64(x []float64) bool {
	for _, v := range x {
		if v*0 != 0 {
			return false
		}
	}
	return true
}
