#include "half.h"
#include "product.h"

// Matrix is op(A) by rows, or op(B) by columns. T is float, or half for bfloat16.
template <class T> struct Matrix {
	typedef const T *Line;
	const T *numbers;
	int64 apart, step; // lines, and the numbers of one
	bool deep;

	__device__ Matrix(const T *numbers, int64 stride, bool lines) : numbers(numbers), apart(lines ? stride : 1), step(lines ? 1 : stride), deep(lines) {}
	__device__ __forceinline__ Line line(int i) const { return numbers + i * apart; }
	__device__ __forceinline__ float at(Line line, int k) const { return toFloat(line[k * step]); }
};

// Result is C, and what is done to a sum on the way there.
struct Result {
	float *c;
	const float *bias;
	float alpha, beta;
	int stride, relu;

	__device__ __forceinline__ void set(int row, int column, float sum) const {
		float *to = c + row * (int64)stride + column;
		sum *= alpha;
		if (beta != 0)
			sum += beta * *to;
		if (bias)
			sum += bias[column];
		*to = relu && sum < 0 ? 0 : sum;
	}
};

// The products of a batch are beside each other in the grid's depth, and so are the parts that
// one's lines are cut into, where there are too few tiles to keep a device busy. The sums of
// parts go to scratch, for fold.
template <class Tile, int tile, class B>
__device__ __forceinline__ void multiplyTile(int m, int n, int k, const float *a, const B *b, Result to, int64 stepA, int64 stepB, int64 stepC, int lda, int ldb, int transA, int transB, float *scratch, int parts) {
	int product = blockIdx.z / parts, length = (k + parts * depth - 1) / (parts * depth) * depth;
	int first = blockIdx.z % parts * length;
	Part part = {m, n, (int)blockIdx.y * tile, (int)blockIdx.x * tile, first, min(first + length, k)};
	Matrix<float> left(a + product * stepA, lda, !transA);
	Matrix<B> right(b + product * stepB, ldb, transB);
	multiply<Tile, tile, tile>(left, right, part, [=](int row, int column, float sum) {
		row += part.row;
		column += part.column;
		// Choosing the destination before the main loop would occupy registers there, and cause spills on sm_80.
		Result result = to;
		result.c += blockIdx.z * stepC;
		if (parts > 1)
			result = Result{scratch + blockIdx.z * (int64)m * n, nullptr, 1, 0, n, 0};
		if (row < m && column < n)
			result.set(row, column, sum);
	});
}

#define MULTIPLY(KERNEL, name, Tile, tile, B)                                                                                                                                                                                                               \
	KERNEL(name, int m, int n, int k, const float *a, const B *b, float *c, int lda, int ldb, int ldc, int64 stepA, int64 stepB, int64 stepC, int transA, int transB, float alpha, float beta, const float *bias, int relu, float *scratch, int parts) {     \
		multiplyTile<Tile<tile, tile>, tile>(m, n, k, a, b, Result{c, bias, alpha, beta, ldc, relu}, stepA, stepB, stepC, lda, ldb, transA, transB, scratch, parts);                                                                                         \
	}

MULTIPLY(KERNEL, multiply64, Exact, 64, float)
MULTIPLY(KERNEL, multiply128, Exact, 128, float)
MULTIPLY(KERNEL, multiply64TF32, RoundedTF32, 64, float)
MULTIPLY(TILED, multiply128TF32, RoundedTF32, 128, float)
MULTIPLY(KERNEL, multiply64BFloat16, RoundedBFloat16, 64, float)
MULTIPLY(TILED, multiply128BFloat16, RoundedBFloat16, 128, float)
MULTIPLY(KERNEL, multiplyPacked, Exact, 64, half)
MULTIPLY(KERNEL, multiplyPackedTF32, RoundedTF32, 64, half)
MULTIPLY(KERNEL, multiplyPackedBFloat16, RoundedBFloat16, 64, half)

// fold adds up the parts of products.
KERNEL(fold, int m, int n, int count, float *c, int ldc, int64 stepC, float alpha, float beta, const float *bias, int relu, const float *scratch, int parts) {
	unsigned size = m * n;
	EACH(i, size * count) {
		unsigned product = i / size, at = i % size;
		float sum = 0;
		for (int part = 0; part < parts; part++)
			sum += scratch[(product * parts + part) * size + at];
		Result{c + product * stepC, bias, alpha, beta, ldc, relu}.set(at / n, at % n, sum);
	}
}

// finish is what cuBLAS leaves undone of products, which have size numbers.
KERNEL(finish, float *c, unsigned size, int m, int n, int ldc, int64 stepC, const float *bias, int relu) {
	EACH(i, size) {
		int row = i / n;
		Result{c + row / m * stepC, bias, 1, 1, ldc, relu}.set(row % m, i % n, 0);
	}
}
