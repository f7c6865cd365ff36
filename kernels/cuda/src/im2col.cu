// Images are (batch, in, h, w), and their patches are (batch, outH, outW, in, kernelH, kernelW).
#include "convolution.h"

// popIndex returns the last coordinate of the flat index i, on an axis of the given size, and removes it from i.
__device__ __forceinline__ int popIndex(unsigned &i, unsigned size) {
	int last = i % size;
	i /= size;
	return last;
}

KERNEL(im2col, float *patches, const float *images, unsigned n, Convolution c) {
	EACH(i, n) {
		unsigned image = i;
		int tapX = popIndex(image, c.kernelW), tapY = popIndex(image, c.kernelH), channel = popIndex(image, c.in);
		int x = popIndex(image, c.outW) * c.strideW + tapX * c.dilationW - c.paddingW;
		int y = popIndex(image, c.outH) * c.strideH + tapY * c.dilationH - c.paddingH;
		patches[i] = (unsigned)y < c.h && (unsigned)x < c.w ? images[((image * c.in + channel) * c.h + y) * c.w + x] : 0;
	}
}

// patchAt returns the patch that starts at an offset of the padded axis, or -1 if none does.
__device__ __forceinline__ int patchAt(int offset, int stride, int patches) {
	return offset >= 0 && offset % stride == 0 && offset / stride < patches ? offset / stride : -1;
}

// Each thread gathers one pixel's sum, so no atomics are needed. Descending taps give the CPU's order of additions.
KERNEL(col2im, float *images, const float *patches, unsigned n, Convolution c) {
	EACH(i, n) {
		unsigned image = i;
		int x = popIndex(image, c.w), y = popIndex(image, c.h), channel = popIndex(image, c.in);
		float sum = 0;
		for (int tapY = c.kernelH - 1; tapY >= 0; tapY--) {
			int row = patchAt(y + c.paddingH - tapY * c.dilationH, c.strideH, c.outH);
			if (row < 0)
				continue;
			for (int tapX = c.kernelW - 1; tapX >= 0; tapX--) {
				int column = patchAt(x + c.paddingW - tapX * c.dilationW, c.strideW, c.outW);
				if (column < 0)
					continue;
				int64 patch = ((int64)image * c.outH + row) * c.outW + column;
				sum += patches[((patch * c.in + channel) * c.kernelH + tapY) * c.kernelW + tapX];
			}
		}
		images[i] = sum;
	}
}
