package vec

// Comparisons follow IEEE 754, as Go's operators do: −0 equals +0, and only NotEqual holds if an operand is NaN.

// Less sets dst to 1 where x < y, and to 0 elsewhere.
func Less(dst, x, y []float32) { fastest.less.on(dst, x, y) }

// LessEqual sets dst to 1 where x <= y, and to 0 elsewhere.
func LessEqual(dst, x, y []float32) { fastest.lessEqual.on(dst, x, y) }

// Equal sets dst to 1 where x == y, and to 0 elsewhere.
func Equal(dst, x, y []float32) { fastest.equal.on(dst, x, y) }

// NotEqual sets dst to 1 where x != y, and to 0 elsewhere.
func NotEqual(dst, x, y []float32) { fastest.notEqual.on(dst, x, y) }

// truth returns 1 for true and 0 for false. It selects an integer, which compiles without a branch.
func truth(holds bool) float32 {
	var n int32
	if holds {
		n = 1
	}
	return float32(n)
}
