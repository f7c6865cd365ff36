// Rotary position embeddings (RoPE; Su et al. 2021).
#include "device.h"

// Frequencies holds the bits of one float per pair. Its length is pairsPerLaunch in rotary.go.
struct Frequencies {
	Word of[32];
};

// A thread rotates one of n = positions × heads × pairs pairs in place. Pair i of a head consists of
// the elements i·stride and i·stride + partner.
KERNEL(rotary, float *x, const float *positions, unsigned n, unsigned width, unsigned heads, unsigned size, unsigned pairs, unsigned stride, unsigned partner, Frequencies frequencies) {
	EACH(i, n) {
		unsigned pair = i % pairs, head = i / pairs % heads, row = i / pairs / heads;
		unsigned at = row * width + head * size + pair * stride;
		float sine, cosine, a = x[at], b = x[at + partner];
		sincosf(__fmul_rn(positions[row], __uint_as_float(frequencies.of[pair].value)), &sine, &cosine);
		x[at] = a * cosine - b * sine;
		x[at + partner] = b * cosine + a * sine;
	}
}
