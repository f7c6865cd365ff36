#include "random.h"

// A row without a key is padding.
KERNEL(dropout, float *dst, const float *x, const unsigned long long *keys, float keep, float scale, unsigned all, unsigned n) {
	EACH(i, all) {
		unsigned long long key = keys[i / n];
		dst[i] = key && survives(key, i % n, keep) ? x[i] * scale : 0;
	}
}
