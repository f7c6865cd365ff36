package kernels

import (
	"encoding/binary"
	"math"
)

// Add computes dst += src, as Fold does with Sum.
func Add(dst, src []float32) {
	active.folds[Sum][Float32].fold(Of(dst).Bytes, Of(src).Bytes)
}

// Scale32 multiplies each element of dst by a, as Scale does.
func Scale32(dst []float32, a float32) {
	active.scale[Float32](Of(dst).Bytes, float64(a))
}

// Finite reports whether x holds neither a NaN nor an infinity.
func Finite(x []float32) bool {
	return active.magnitude(Of(x).Bytes) < 0x7F80_0000
}

// Largest returns the largest absolute value in x, or NaN if x contains a NaN.
func Largest(x []float32) float32 {
	return math.Float32frombits(active.magnitude(Of(x).Bytes))
}

// FiniteF16 is like Finite, for float16 values.
func FiniteF16(x []F16) bool {
	const exponents, one, signs = 0x7C00_7C00_7C00_7C00, 0x0400_0400_0400_0400, 0x8000_8000_8000_8000
	bytes := Of(x).Bytes
	for ; len(bytes) >= 8; bytes = bytes[8:] {
		// Only an all-ones exponent carries into the sign bit.
		if (binary.LittleEndian.Uint64(bytes)&exponents+one)&signs != 0 {
			return false
		}
	}
	for _, v := range x[len(x)-len(bytes)/2:] {
		if v&0x7C00 == 0x7C00 {
			return false
		}
	}
	return true
}
