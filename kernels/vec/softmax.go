package vec

import "math"

// Softmax sets dst to eˣ / Σ eˣ and returns log Σ eˣ.
func Softmax(dst, x []float32) (logSum float32) {
	if len(dst) == 0 {
		return float32(math.Inf(-1))
	}
	return logOf(fastest.softmax(&dst[0], &x[:len(dst)][0], len(dst)))
}

// SoftmaxGradient sets dst to y·(g − Σ y·g), the input gradient of a softmax with output y and output gradient g.
func SoftmaxGradient(dst, y, g []float32) {
	if n := len(dst); n > 0 {
		fastest.softmaxGradient(&dst[0], &y[:n][0], &g[:n][0], n) // not split into chunks, because the sum covers all elements
	}
}

// LogSumExp returns log Σ eˣ.
func LogSumExp(x []float32) float32 {
	most := Max(x)
	return logOf(most, SumExp(x, most))
}

// SumExp returns Σ exp(x − shift).
func SumExp(x []float32, shift float32) float32 { return fastest.sumExp.of(x, shift) }

// ExpShifted sets dst to exp(x − shift) and returns the sum. If shift is log Σ eˣ, the result is the softmax.
func ExpShifted(dst, x []float32, shift float32) float32 {
	if len(dst) == 0 {
		return 0
	}
	return fastest.expShifted(&dst[0], &x[:len(dst)][0], shift, len(dst))
}

// logOf completes a log-sum-exp. Given most = max(x) and sum = Σ exp(x − most), it returns most + log(sum), or most
// if that is infinite.
func logOf(most, sum float32) float32 {
	if math.IsInf(float64(most), 0) {
		return most
	}
	return most + float32(math.Log(float64(sum)))
}
