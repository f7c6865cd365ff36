package vec

import "math"

// These kernels accumulate in float64 instead of using partial sums.

func portableSum(x *float32, n int) float32 {
	sum := 0.0
	for _, v := range slice(x, n) {
		sum += float64(v)
	}
	return float32(sum)
}

func portableSumDeviations(x *float32, mean float32, n int) float32 {
	sum := 0.0
	for _, v := range slice(x, n) {
		d := float64(v) - float64(mean)
		sum += d * d
	}
	return float32(sum)
}

func portableDot(x, y *float32, n int) float32 {
	sum, ys := 0.0, slice(y, n)
	for i, v := range slice(x, n) {
		sum += float64(v) * float64(ys[i])
	}
	return float32(sum)
}

func portableLargest(x *float32, n int) float32 {
	most := float32(math.Inf(-1))
	for _, v := range slice(x, n) {
		most = max(most, v)
	}
	return most
}

// portableExpShifted sets dst to exp(x − shift) and returns the sum, in pure Go. If dst is nil, it computes only
// the sum.
func portableExpShifted(dst, x *float32, shift float32, n int) float32 {
	sum := 0.0
	for i, v := range slice(x, n) {
		e := math.Exp(float64(v - shift))
		if dst != nil {
			slice(dst, n)[i] = float32(e)
		}
		sum += e
	}
	return float32(sum)
}

func portableSoftmax(dst, x *float32, n int) (most, sum float32) {
	most = portableLargest(x, n)
	sum = portableExpShifted(dst, x, most, n)
	for i := range slice(dst, n) {
		slice(dst, n)[i] /= sum
	}
	return most, sum
}

func portableSoftmaxGradient(dst, y, g *float32, n int) {
	inner := portableDot(y, g, n)
	d, gs := slice(dst, n), slice(g, n)
	for i, v := range slice(y, n) {
		d[i] = v * (gs[i] - inner)
	}
}

func portableNormalize(dst, x, gain, offset *float32, mean, rate float32, n int) {
	d, gains, offsets := slice(dst, n), slice(gain, n), slice(offset, n)
	for i, v := range slice(x, n) {
		d[i] = (v-mean)*rate*gains[i] + offsets[i]
	}
}

func portableNormalizeGain(dst, x, gain *float32, rate float32, n int) {
	d, gains := slice(dst, n), slice(gain, n)
	for i, v := range slice(x, n) {
		d[i] = v * rate * gains[i]
	}
}

func portableNormSums(x, gain, g *float32, mean, rate float32, n int) (sum, product float32) {
	var a, b float64
	gains, gs := slice(gain, n), slice(g, n)
	for i, v := range slice(x, n) {
		h := float64(gs[i]) * float64(gains[i])
		a += h
		b += h * float64(v-mean)
	}
	return float32(a), float32(b * float64(rate))
}

func portableNormGradient(dst, x, gain, g *float32, mean, rate, a, b float32, n int) {
	d, gains, gs := slice(dst, n), slice(gain, n), slice(g, n)
	for i, v := range slice(x, n) {
		d[i] = rate * (gs[i]*gains[i] - a - b*((v-mean)*rate))
	}
}

func portableAddNormalized(dst, x, g *float32, mean, rate float32, n int) {
	d, gs := slice(dst, n), slice(g, n)
	for i, v := range slice(x, n) {
		d[i] += gs[i] * ((v - mean) * rate)
	}
}

func portableSumsAbout(x, g *float32, mean float32, n int) (sum, product float32) {
	var a, b float64
	gs := slice(g, n)
	for i, v := range slice(x, n) {
		a += float64(gs[i])
		b += float64(gs[i]) * (float64(v) - float64(mean))
	}
	return float32(a), float32(b)
}

func portableDropout(dst, x *float32, key0, key1 uint32, keep, scale float32, n int) {
	dropFrom(0, slice(dst, n), slice(x, n), key0, key1, keep, scale)
}
