// The functions of cuBLAS that package cuda calls. Matrices are columns after columns.
#include "../tensorcore.h"
#include "api.h"
#include "fiber.h"

using namespace fake;

namespace {

enum { success = 0, notInitialized = 1, invalidValue = 7 };

struct Handle {
	Stream *stream = nullptr;
	bool workspace = false; // without which a capture would allocate
};

// Rounding is what a cublasComputeType_t has done to numbers before they are multiplied.
typedef float (*Rounding)(float);

Rounding rounding(int computeType) {
	switch (computeType) {
	case 68: // CUBLAS_COMPUTE_32F
		return [](float x) { return x; };
	case 75: // 32F_FAST_16BF
		return [](float x) { return __uint_as_float((unsigned)toBF16(x) << 16); };
	case 77: // 32F_FAST_TF32
		return toTF32;
	}
	return nullptr;
}

} // namespace

API cublasCreate_v2(Handle **h) {
	*h = new Handle;
	return success;
}

API cublasDestroy_v2(Handle *h) {
	delete h;
	return success;
}

API cublasSetStream_v2(Handle *h, Stream *s) {
	*h = {s, false};
	return success;
}

API cublasSetWorkspace_v2(Handle *h, void *, size_t) {
	h->workspace = true;
	return success;
}

API cublasGemmStridedBatchedEx(Handle *h, int transA, int transB, int m, int n, int k, const float *alpha, const float *a, int typeA, int lda, long long stepA, const float *b, int typeB, int ldb, long long stepB, const float *beta, float *c, int typeC, int ldc, long long stepC, int count, int computeType, int algorithm) {
	if (!h->workspace)
		return notInitialized;
	Rounding rounded = rounding(computeType);
	if (lda < (transA ? k : m) || ldb < (transB ? n : k) || ldc < m || count < 0 || typeA || typeB || typeC || !rounded || algorithm != -1)
		return invalidValue;
	float by = *alpha, keep = *beta;
	a = (const float *)real(a);
	b = (const float *)real(b);
	c = (float *)real(c);
	work(h->stream, [=] {
		for (int64_t at = 0; at < count; at++)
			for (int j = 0; j < n; j++)
				for (int i = 0; i < m; i++) {
					const float *left = a + at * stepA, *right = b + at * stepB;
					double sum = 0;
					for (int l = 0; l < k; l++)
						sum += (double)rounded(left[transA ? l + (int64_t)i * lda : i + (int64_t)l * lda]) * rounded(right[transB ? j + (int64_t)l * ldb : l + (int64_t)j * ldb]);
					float *to = c + at * stepC + i + (int64_t)j * ldc;
					*to = by * sum + (keep ? keep * *to : 0);
				}
	});
	return success;
}

API cublasGemmEx(Handle *h, int transA, int transB, int m, int n, int k, const float *alpha, const float *a, int typeA, int lda, const float *b, int typeB, int ldb, const float *beta, float *c, int typeC, int ldc, int computeType, int algorithm) {
	return cublasGemmStridedBatchedEx(h, transA, transB, m, n, k, alpha, a, typeA, lda, 0, b, typeB, ldb, 0, beta, c, typeC, ldc, 0, 1, computeType, algorithm);
}

namespace fake {

int gemm(Stream *s, int transA, int transB, int m, int n, int k, const float *alpha, const float *a, int lda, const float *b, int ldb, const float *beta, float *c, int ldc, int computeType) {
	Handle h{s, true};
	return cublasGemmEx(&h, transA, transB, m, n, k, alpha, a, 0, lda, b, 0, ldb, beta, c, 0, ldc, computeType, -1);
}

} // namespace fake
