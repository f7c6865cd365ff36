// Dropout masks, which match the CPU's bit for bit.
#pragma once
#include "device.h"

// randomWord is the word of Threefry-2×32 with 13 rounds (Salmon et al. 2011) that belongs to a place
// of a row: the same as in package vec, where 32 places share 16 pairs of words.
__device__ __forceinline__ unsigned randomWord(unsigned key0, unsigned key1, unsigned place) {
	const unsigned key[3] = {key0, key1, 0x1BD11BDA ^ key0 ^ key1};
	const int rotations[8] = {13, 15, 26, 6, 17, 29, 16, 24};
	unsigned a = place / 32 * 16 + place % 16 + key0, b = key1;
#pragma unroll
	for (int round = 0; round < 13; round++) {
		int by = rotations[round % 8], four = (round + 1) / 4;
		a += b;
		b = (b << by | b >> (32 - by)) ^ a;
		if (round % 4 == 3) {
			a += key[four % 3];
			b += key[(four + 1) % 3] + four;
		}
	}
	return place % 32 < 16 ? a : b;
}

// survives reports whether dropout keeps element i of the row with the given key. keep is (1 - p)·2²⁴.
__device__ __forceinline__ bool survives(unsigned long long key, unsigned i, float keep) { return (float)(randomWord(key, key >> 32, i) >> 8) < keep; }

// mixKeys combines two keys with the SplitMix64 finalizer, as mix in package op does.
__device__ __forceinline__ unsigned long long mixKeys(unsigned long long a, unsigned long long b) {
	unsigned long long z = (a ^ 0x9E3779B97F4A7C15ull) + b * 0xD1342543DE82EF95ull;
	z = (z ^ z >> 30) * 0xBF58476D1CE4E5B9ull;
	z = (z ^ z >> 27) * 0x94D049BB133111EBull;
	return z ^ z >> 31;
}
