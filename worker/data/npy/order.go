package npy

// block is the number of samples that are transposed together, so that their destinations stay in the CPU cache.
const block = 64

// toRowMajor converts an array from column-major to row-major order.
func toRowMajor(from []byte, size int, shape []int) []byte {
	samples, row := shape[0], 1
	for _, d := range shape[1:] {
		row *= d
	}
	// at holds the source positions of the first sample's elements, in row-major order.
	at := make([]int, row)
	for i := range at {
		rest, stride := i, row*samples
		for k := len(shape) - 1; k > 0; k-- {
			stride /= shape[k]
			at[i] += rest % shape[k] * stride
			rest /= shape[k]
		}
	}
	to := make([]byte, len(from))
	for first := 0; first < samples; first += block {
		last := min(samples, first+block)
		for i, place := range at {
			for s := first; s < last; s++ {
				copy(to[(s*row+i)*size:][:size], from[(place+s)*size:])
			}
		}
	}
	return to
}
