// Convolutions are products of matrices that are never built: a line of one is a patch of an
// image, whose numbers are looked up as they are needed.
#include "convolution.h"
#include "product.h"

// Divisor divides numbers below 2³¹ by one that was not known to the compiler, by a product
// (Granlund and Montgomery 1994).
struct Divisor {
	unsigned by, factor, shift;

	__device__ explicit Divisor(unsigned by) : by(by), shift(by > 1 ? 32 - __clz(by - 1) : 0) {
		factor = (((1ull << shift) - by) << 32) / by + 1;
	}
	__device__ __forceinline__ int quotient(unsigned n) const { return (__umulhi(n, factor) + n) >> shift; }
};

// Filter has the numbers of a group's filters for each channel of the result.
struct Filter {
	typedef const float *Line;
	static const bool deep = true;
	const float *numbers;
	int length;

	__device__ __forceinline__ Line line(int channel) const { return numbers + channel * length; }
	__device__ __forceinline__ float at(Line line, int k) const { return line[k]; }
};

// Taps are the places of a filter on the pixels that it covers.
struct Taps {
	Divisor byPlaces, byWidth;
	int places, width, dilationH, dilationW;

	__device__ Taps(int height, int width, int dilationH, int dilationW)
		: byPlaces(max(height * width, 1)), byWidth(max(width, 1)), places(height * width), width(width), dilationH(dilationH), dilationW(dilationW) {}
	__device__ explicit Taps(const Convolution &c) : Taps(c.kernelH, c.kernelW, c.dilationH, c.dilationW) {}
	// to finds the channel of number k of a filter, and how far down and across it looks.
	__device__ __forceinline__ void to(int k, int &channel, int &y, int &x) const {
		channel = byPlaces.quotient(k);
		k -= channel * places;
		int row = byWidth.quotient(k);
		y = row * dilationH;
		x = (k - row * width) * dilationW;
	}
};

// Patches are the numbers of the input under a filter, for each pixel of the result.
struct Patches {
	struct Line {
		const float *image;
		int y, x;
	};
	static const bool deep = false;
	const float *numbers; // of the group in the first image
	const Convolution &c;
	Taps taps;

	__device__ Patches(const float *x, const Convolution &c) : numbers(x), c(c), taps(c) {}
	__device__ __forceinline__ Line line(int pixel) const {
		int places = c.outH * c.outW, image = pixel / places, place = pixel % places;
		return {numbers + image * c.in * c.h * c.w, place / c.outW * c.strideH - c.paddingH, place % c.outW * c.strideW - c.paddingW};
	}
	__device__ __forceinline__ float at(Line line, int k) const {
		int channel, y, x;
		taps.to(k, channel, y, x);
		y += line.y;
		x += line.x;
		return (unsigned)y < c.h && (unsigned)x < c.w ? line.image[(channel * c.h + y) * c.w + x] : 0;
	}
};

// Phase is the input pixels of one axis that are equal modulo the stride. They all meet the same taps of
// the filter, so their gradient is a dense convolution with only those taps. For i < pixels and j < taps,
//
//	pixel first + i·stride meets tap firstTap + j·tapStep in output firstOutput + i - j·outputStep.
//
// A phase may have no taps, as when the kernel is smaller than the stride.
struct Phase {
	int first, pixels, taps, firstTap = 0, tapStep = 1, firstOutput, outputStep;

	__device__ Phase(int first, int size, int kernel, int stride, int padding, int dilation) : first(first), pixels((size - first - 1) / stride + 1) {
		while (firstTap < kernel && (first + padding - firstTap * dilation) % stride != 0)
			firstTap++;
		while (tapStep < kernel && tapStep * dilation % stride != 0)
			tapStep++;
		taps = (kernel - firstTap + tapStep - 1) / tapStep;
		firstOutput = (first + padding - firstTap * dilation) / stride;
		outputStep = tapStep * dilation / stride;
	}
};

// PhaseFilter loads the weights at a phase's taps, for each input channel of a group.
struct PhaseFilter {
	typedef const float *Line;
	static const bool deep = true;
	const float *numbers;
	int places, length; // weights per channel of a filter, and per filter
	Taps taps;

	__device__ PhaseFilter(const float *filter, const Convolution &c, const Phase &y, const Phase &x)
		: numbers(filter + y.firstTap * c.kernelW + x.firstTap), places(c.kernelH * c.kernelW), length(c.in / c.groups * places),
		  taps(y.taps, x.taps, y.tapStep * c.kernelW, x.tapStep) {}
	__device__ __forceinline__ Line line(int channel) const { return numbers + channel * places; }
	__device__ __forceinline__ float at(Line line, int k) const {
		int channel, y, x;
		taps.to(k, channel, y, x);
		return line[channel * length + y + x];
	}
};

// PhaseGradient loads the output gradients that each input pixel of a phase receives, in PhaseFilter's order.
struct PhaseGradient {
	typedef Patches::Line Line;
	static const bool deep = false;
	const float *numbers;
	const Convolution &c;
	const Phase &down, &across;
	Taps taps;

	__device__ PhaseGradient(const float *g, const Convolution &c, const Phase &y, const Phase &x)
		: numbers(g), c(c), down(y), across(x), taps(y.taps, x.taps, y.outputStep, x.outputStep) {}
	__device__ __forceinline__ Line line(int pixel) const {
		int row = pixel / across.pixels, image = row / down.pixels;
		return {numbers + image * c.out * c.outH * c.outW, down.firstOutput + row % down.pixels, across.firstOutput + pixel % across.pixels};
	}
	__device__ __forceinline__ float at(Line line, int k) const {
		int channel, y, x;
		taps.to(k, channel, y, x);
		y = line.y - y;
		x = line.x - x;
		return (unsigned)y < c.outH && (unsigned)x < c.outW ? line.image[(channel * c.outH + y) * c.outW + x] : 0;
	}
};

// Images are the numbers of a channel of the result, in all images one after the other.
struct Images {
	typedef const float *Line;
	static const bool deep = true;
	const float *numbers;
	int image; // to the next
	int places;
	Divisor byPlaces;

	__device__ __forceinline__ Line line(int channel) const { return numbers + channel * places; }
	__device__ __forceinline__ float at(Line line, int k) const {
		int i = byPlaces.quotient(k);
		return line[i * image + k - i * places];
	}
};

// Seen are the numbers of the input that each number of a filter meets, in the same order.
struct Seen {
	typedef Patches::Line Line;
	static const bool deep = true;
	const float *numbers;
	const Convolution &c;
	Taps taps;
	int places;
	Divisor byPlaces, byWidth;

	__device__ Seen(const float *x, const Convolution &c) : numbers(x), c(c), taps(c), places(c.outH * c.outW), byPlaces(places), byWidth(c.outW) {}
	__device__ __forceinline__ Line line(int i) const {
		int channel, y, x;
		taps.to(i, channel, y, x);
		return {numbers + channel * c.h * c.w, y - c.paddingH, x - c.paddingW};
	}
	__device__ __forceinline__ float at(Line line, int k) const {
		int image = byPlaces.quotient(k);
		k -= image * places;
		int row = byWidth.quotient(k);
		int y = line.y + row * c.strideH, x = line.x + (k - row * c.outW) * c.strideW;
		return (unsigned)y < c.h && (unsigned)x < c.w ? line.image[image * c.in * c.h * c.w + y * c.w + x] : 0;
	}
};

const int rows = 64, columns = 128; // of a tile

// A group is in the grid's depth; channels of the result are rows, pixels columns.
template <class Tile> __device__ __forceinline__ void forward(float *dst, const float *x, const float *filter, const float *bias, int relu, const Convolution &c) {
	int in = c.in / c.groups, out = c.out / c.groups, group = blockIdx.z, places = c.outH * c.outW;
	Filter a = {filter + group * out * in * c.kernelH * c.kernelW, in * c.kernelH * c.kernelW};
	Patches b(x + group * in * c.h * c.w, c);
	Part part = {out, c.batch * places, (int)blockIdx.y * rows, (int)blockIdx.x * columns, 0, a.length};
	Divisor byPlaces(places);
	multiply<Tile, rows, columns>(a, b, part, [&](int row, int column, float sum) {
		row += part.row;
		column += part.column;
		if (row >= part.rows || column >= part.columns)
			return;
		int channel = group * out + row, image = byPlaces.quotient(column);
		sum += bias ? bias[channel] : 0;
		dst[(image * c.out + channel) * places + column - image * places] = relu && sum < 0 ? 0 : sum;
	});
}

// A block computes a tile of one phase. Consecutive blocks take the phases of the same tile, whose pixels interleave.
template <class Tile> __device__ __forceinline__ void backward(float *dst, const float *g, const float *filter, const Convolution &c) {
	int in = c.in / c.groups, out = c.out / c.groups, group = blockIdx.z;
	int phasesH = min((int)c.strideH, (int)c.h), phasesW = min((int)c.strideW, (int)c.w), tile = blockIdx.x / phasesW / phasesH;
	Phase down(blockIdx.x / phasesW % phasesH, c.h, c.kernelH, c.strideH, c.paddingH, c.dilationH);
	Phase across(blockIdx.x % phasesW, c.w, c.kernelW, c.strideW, c.paddingW, c.dilationW);
	Part part = {in, c.batch * down.pixels * across.pixels, (int)blockIdx.y * rows, tile * columns, 0, out * down.taps * across.taps};
	if (part.column >= part.columns) // the grid is sized for the largest phase
		return;
	PhaseFilter a(filter + group * out * in * c.kernelH * c.kernelW, c, down, across);
	PhaseGradient b(g + group * out * c.outH * c.outW, c, down, across);
	Divisor byHeight(down.pixels), byWidth(across.pixels);
	dst += (group * in * c.h + down.first) * c.w + across.first;
	multiply<Tile, rows, columns>(a, b, part, [&](int row, int column, float sum) {
		row += part.row;
		column += part.column;
		if (row >= part.rows || column >= part.columns)
			return;
		int line = byWidth.quotient(column), image = byHeight.quotient(line);
		int y = (line - image * down.pixels) * c.strideH, x = (column - line * across.pixels) * c.strideW;
		dst[((image * c.in + row) * c.h + y) * c.w + x] = sum;
	});
}

// The sum over all pixels is cut into parts, which fold adds up.
template <class Tile> __device__ __forceinline__ void ofFilter(float *dst, const float *x, const float *g, int parts, const Convolution &c) {
	int in = c.in / c.groups, out = c.out / c.groups, group = blockIdx.z / parts, places = c.outH * c.outW, all = c.batch * places;
	int length = (all + parts * depth - 1) / (parts * depth) * depth, first = blockIdx.z % parts * length;
	Images a = {g + group * out * places, c.out * places, places, Divisor(places)};
	Seen b(x + group * in * c.h * c.w, c);
	Part part = {out, in * c.kernelH * c.kernelW, (int)blockIdx.y * 64, (int)blockIdx.x * 64, first, min(first + length, all)};
	dst += blockIdx.z * part.rows * part.columns;
	multiply<Tile, 64, 64>(a, b, part, [&](int row, int column, float sum) {
		row += part.row;
		column += part.column;
		if (row < part.rows && column < part.columns)
			dst[row * part.columns + column] = sum;
	});
}

#define CONVOLVE(rounding, Tile)                                                                                              \
	KERNEL(convolve##rounding, float *dst, const float *x, const float *filter, const float *bias, int relu, Convolution c) { \
		forward<Tile<rows, columns>>(dst, x, filter, bias, relu, c);                                                          \
	}                                                                                                                         \
	KERNEL(convolveGradientX##rounding, float *dst, const float *g, const float *filter, Convolution c) {                     \
		backward<Tile<rows, columns>>(dst, g, filter, c);                                                                     \
	}                                                                                                                         \
	KERNEL(convolveGradientFilter##rounding, float *dst, const float *x, const float *g, int parts, Convolution c) {          \
		ofFilter<Tile<64, 64>>(dst, x, g, parts, c);                                                                          \
	}

CONVOLVE(, Exact)
CONVOLVE(TF32, RoundedTF32)
CONVOLVE(BFloat16, RoundedBFloat16)
