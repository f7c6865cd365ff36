package inside

// widenBlock is the number of elements that Widen converts while they are in the L1 cache.
const widenBlock = 1024

// Widen converts from to float64. Negative zeros become positive.
func Widen(to []float64, from []float32) {
	for i := 0; i < len(to); i += widenBlock {
		end := min(i+widenBlock, len(to))
		clear(to[i:end])
		AddWidened(to[i:end], from[i:end])
	}
}
