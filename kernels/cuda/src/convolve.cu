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

// Across has them for each channel of the input.
struct Across {
	typedef const float *Line;
	static const bool deep = true;
	const float *numbers;
	int places, length; // of a filter's channel, and of all
	Divisor byPlaces;

	__device__ __forceinline__ Line line(int channel) const { return numbers + channel * places; }
	__device__ __forceinline__ float at(Line line, int k) const {
		int channel = byPlaces.quotient(k);
		return line[channel * length + k - channel * places];
	}
};

// Taps are the places of a filter on the pixels that it covers.
struct Taps {
	Divisor byPlaces, byWidth;
	int places, width, dilationH, dilationW;

	__device__ explicit Taps(const Convolution &c)
		: byPlaces(c.kernelH * c.kernelW), byWidth(c.kernelW), places(c.kernelH * c.kernelW), width(c.kernelW), dilationH(c.dilationH), dilationW(c.dilationW) {}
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

// Origins are the numbers of the result that each pixel of the input has a part in.
struct Origins {
	typedef Patches::Line Line;
	static const bool deep = false;
	const float *numbers;
	const Convolution &c;
	Taps taps;
	Divisor down, across;

	__device__ Origins(const float *g, const Convolution &c) : numbers(g), c(c), taps(c), down(c.strideH), across(c.strideW) {}
	__device__ __forceinline__ Line line(int pixel) const {
		int pixels = c.h * c.w, image = pixel / pixels, place = pixel % pixels;
		return {numbers + image * c.out * c.outH * c.outW, place / c.w + c.paddingH, place % c.w + c.paddingW};
	}
	__device__ __forceinline__ float at(Line line, int k) const {
		int channel, y, x;
		taps.to(k, channel, y, x);
		y = line.y - y;
		x = line.x - x;
		if (y < 0 || x < 0)
			return 0;
		int row = down.quotient(y), column = across.quotient(x);
		if (row * c.strideH != y || column * c.strideW != x || row >= c.outH || column >= c.outW)
			return 0;
		return line.image[(channel * c.outH + row) * c.outW + column];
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

template <class Tile> __device__ __forceinline__ void backward(float *dst, const float *g, const float *filter, const Convolution &c) {
	int in = c.in / c.groups, out = c.out / c.groups, group = blockIdx.z, pixels = c.h * c.w, places = c.kernelH * c.kernelW;
	Across a = {filter + group * out * in * places, places, in * places, Divisor(places)};
	Origins b(g + group * out * c.outH * c.outW, c);
	Part part = {in, c.batch * pixels, (int)blockIdx.y * rows, (int)blockIdx.x * columns, 0, out * places};
	Divisor byPixels(pixels);
	multiply<Tile, rows, columns>(a, b, part, [&](int row, int column, float sum) {
		row += part.row;
		column += part.column;
		if (row >= part.rows || column >= part.columns)
			return;
		int image = byPixels.quotient(column);
		dst[(image * c.in + group * in + row) * pixels + column - image * pixels] = sum;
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
