// Numbers of 16 bits, rounded to nearest even: the same as in package kernels, which says how.
#pragma once
#include "device.h"

typedef unsigned short half;

__device__ __forceinline__ half toF16(float x) {
	unsigned bits = __float_as_uint(x), sign = bits >> 16 & 0x8000, rest = bits & 0x7fffffff;
	if (rest > 0x7f800000)
		return sign | 0x7e00 | (rest >> 13 & 0x3ff);
	if (rest >= 0x47800000)
		return sign | 0x7c00;
	if (rest < 0x38800000)
		return sign | (__float_as_uint(__uint_as_float(rest) + 0.5f) - 0x3f000000);
	rest += 0xfff + (rest >> 13 & 1);
	return sign | (rest - (112 << 23)) >> 13;
}

__device__ __forceinline__ half toBF16(float x) {
	unsigned bits = __float_as_uint(x);
	if (x != x)
		return bits >> 16 | 0x40;
	return (bits + 0x7fff + (bits >> 16 & 1)) >> 16;
}

__device__ __forceinline__ float fromF16(half x) {
	unsigned sign = (x & 0x8000u) << 16, exponent = x >> 10 & 0x1f, rest = x & 0x3ff;
	if (exponent == 0x1f)
		return __uint_as_float(sign | 0x7f800000 | (rest ? 0x400000 | rest << 13 : 0));
	if (exponent == 0)
		return __uint_as_float(sign | __float_as_uint(rest * 5.9604645e-8f));
	return __uint_as_float(sign | (exponent + 112) << 23 | rest << 13);
}

// toFloat reads an element of a weight, which is stored as float32 or bfloat16.
__device__ __forceinline__ float toFloat(float x) { return x; }
__device__ __forceinline__ float toFloat(half x) { return __uint_as_float((unsigned)x << 16); }
