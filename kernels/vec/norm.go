package vec

// In this file, x̂ = (x − mean)·rate is a layer norm's normalized row, before the gain and offset are applied. With
// a mean of 0, it is the normalized row of an RMS norm.

// Normalize applies a layer norm to one row: it sets dst to (x − mean)·rate·gain + offset, where rate is the
// reciprocal standard deviation. If offset is nil, it sets dst to x·rate·gain, as in an RMS norm.
func Normalize(dst, x, gain, offset []float32, mean, rate float32) {
	n := len(dst)
	switch {
	case n == 0:
	case offset == nil:
		fastest.normalizeGain(&dst[0], &x[:n][0], &gain[:n][0], rate, n)
	default:
		fastest.normalize(&dst[0], &x[:n][0], &gain[:n][0], &offset[:n][0], mean, rate, n)
	}
}

// NormSums returns the two sums that the layer norm gradient needs for one row: Σ g·gain and Σ g·gain·x̂. g is the
// output gradient, and x̂ = (x − mean)·rate.
func NormSums(x, gain, g []float32, mean, rate float32) (sum, product float32) {
	n := len(x)
	if n == 0 {
		return 0, 0
	}
	return fastest.normSums(&x[0], &gain[:n][0], &g[:n][0], mean, rate, n)
}

// NormGradient sets dst to rate·(g·gain − a − b·x̂), where x̂ = (x − mean)·rate. That is the gradient of x if a and
// b are the results of NormSums divided by the row length.
func NormGradient(dst, x, gain, g []float32, mean, rate, a, b float32) {
	if n := len(dst); n > 0 {
		fastest.normGradient(&dst[0], &x[:n][0], &gain[:n][0], &g[:n][0], mean, rate, a, b, n)
	}
}

// AddNormalized adds g·(x − mean)·rate to dst, which is one row's contribution to the gradient of the gain.
func AddNormalized(dst, x, g []float32, mean, rate float32) {
	if n := len(dst); n > 0 {
		fastest.addNormalized(&dst[0], &x[:n][0], &g[:n][0], mean, rate, n)
	}
}
