#include "device.h"

// A thread computes the exclusive cumulative sum of one row, in the CPU's order. dst may be x.
KERNEL(sumBefore, float *dst, const float *x, unsigned all, unsigned n, int reverse) {
	EACH(row, all / n) {
		float sum = 0;
		for (unsigned i = 0; i < n; i++) {
			unsigned at = row * n + (reverse ? n - 1 - i : i);
			float next = sum + x[at];
			dst[at] = sum;
			sum = next;
		}
	}
}
