package vec

// Batch norm kernels. They process the pixels of one channel, which share a mean, a gain and an offset.

// Affine sets dst to scale·x + shift.
func Affine(dst, x []float32, scale, shift float32) { fastest.affine.on(dst, x, scale, shift) }

// AffineReLU sets dst to max(scale·x + shift, 0).
func AffineReLU(dst, x []float32, scale, shift float32) { fastest.affineReLU.on(dst, x, scale, shift) }

// SumsAbout returns Σ g and Σ g·(x − mean), the sums that the batch norm gradient needs for one channel. g is the
// output gradient.
func SumsAbout(x, g []float32, mean float32) (sum, product float32) {
	if len(x) == 0 {
		return 0, 0
	}
	return fastest.sumsAbout(&x[0], &g[:len(x)][0], mean, len(x))
}

// Combine sets dst to a·x + b·y + c.
func Combine(dst, x, y []float32, a, b, c float32) {
	if n := len(dst); n > 0 {
		fastest.combine(&dst[0], &x[:n][0], &y[:n][0], a, b, c, n)
	}
}
