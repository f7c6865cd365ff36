// The functions of cuBLASLt that package cuda calls, for column-major float32 matrices.
#include <string.h>

#include <atomic>

#include "api.h"
#include "fiber.h"

using namespace fake;

namespace fake {
// gemm enqueues a product and returns a cublasStatus_t. It is defined in blas.cpp.
int gemm(Stream *s, int transA, int transB, int m, int n, int k, const float *alpha, const float *a, int lda, const float *b, int ldb, const float *beta, float *c, int ldc, int computeType);
} // namespace fake

namespace {

enum { success = 0, notInitialized = 1, invalidValue = 7, notSupported = 15 };
enum { epilogueDefault = 1, epilogueReLU = 2, epilogueBias = 4 };

std::atomic<int> held, heuristicStatus, matmulStatus;

struct Context {};

struct Operation {
	int computeType;
	int32_t transA = 0, transB = 0;
	uint32_t epilogue = epilogueDefault;
	const float *bias = nullptr;
};

struct Layout {
	uint64_t rows, columns;
	int64_t ld;
};

// A Preference also serves as the algorithm, which demands all that the preference allows.
struct Preference {
	uint64_t workspace = 0;
	uint32_t alignment[4] = {256, 256, 256, 256}; // of A, B, C and D
};

const size_t heuristicResultBytes = 96;

template <class T> int create(T **to, T value) {
	*to = new T(value);
	held++;
	return success;
}

template <class T> int destroy(T *object) {
	delete object;
	held--;
	return success;
}

template <class T> int set(T &attribute, const void *value, size_t bytes) {
	if (!value || bytes != sizeof attribute)
		return invalidValue;
	memcpy(&attribute, value, bytes);
	return success;
}

// consistent reports whether the shapes agree and the epilogue is valid.
bool consistent(Operation *o, Layout *a, Layout *b, Layout *c, Layout *d) {
	uint64_t m = o->transA ? a->columns : a->rows, k = o->transA ? a->rows : a->columns;
	uint64_t n = o->transB ? b->rows : b->columns, l = o->transB ? b->columns : b->rows;
	bool biased = (o->epilogue & ~epilogueReLU) == epilogueBias && o->bias;
	return k == l && c->rows == m && c->columns == n && d->rows == m && d->columns == n &&
	       (biased || o->epilogue == epilogueReLU || o->epilogue == epilogueDefault);
}

} // namespace

// fakeLtHeld returns the number of handles and descriptors that have not been destroyed.
API fakeLtHeld() { return held; }

// fakeLtFail sets the statuses that the heuristic and cublasLtMatmul return. With -1, the heuristic succeeds but
// finds no algorithm.
API fakeLtFail(int heuristic, int matmul) {
	heuristicStatus = heuristic;
	matmulStatus = matmul;
	return success;
}

API cublasLtCreate(Context **h) { return create(h, {}); }
API cublasLtDestroy(Context *h) { return destroy(h); }
API cublasLtMatmulDescCreate(Operation **o, int computeType, int scaleType) { return scaleType ? invalidValue : create(o, {computeType}); }
API cublasLtMatmulDescDestroy(Operation *o) { return destroy(o); }
API cublasLtMatmulPreferenceCreate(Preference **p) { return create(p, {}); }
API cublasLtMatmulPreferenceDestroy(Preference *p) { return destroy(p); }
API cublasLtMatrixLayoutDestroy(Layout *l) { return destroy(l); }

API cublasLtMatrixLayoutCreate(Layout **l, int type, uint64_t rows, uint64_t columns, int64_t ld) {
	return type || ld < (int64_t)rows ? invalidValue : create(l, {rows, columns, ld});
}

API cublasLtMatmulDescSetAttribute(Operation *o, int attribute, const void *value, size_t bytes) {
	switch (attribute) {
	case 3: // CUBLASLT_MATMUL_DESC_TRANSA
		return set(o->transA, value, bytes);
	case 4: // TRANSB
		return set(o->transB, value, bytes);
	case 7: // EPILOGUE
		return set(o->epilogue, value, bytes);
	case 8: // BIAS_POINTER
		return set(o->bias, value, bytes);
	}
	return invalidValue;
}

API cublasLtMatmulPreferenceSetAttribute(Preference *p, int attribute, const void *value, size_t bytes) {
	if (attribute == 1) // CUBLASLT_MATMUL_PREF_MAX_WORKSPACE_BYTES
		return set(p->workspace, value, bytes);
	if (attribute >= 5 && attribute <= 8) // MIN_ALIGNMENT_A_BYTES to D_BYTES
		return set(p->alignment[attribute - 5], value, bytes);
	return invalidValue;
}

API cublasLtMatmulAlgoGetHeuristic(Context *h, Operation *o, Layout *a, Layout *b, Layout *c, Layout *d, Preference *p, int requested, void *results, int *found) {
	if (!h)
		return notInitialized;
	if (requested <= 0 || !consistent(o, a, b, c, d))
		return invalidValue;
	if (heuristicStatus > 0)
		return heuristicStatus;
	memset(results, 0, requested * heuristicResultBytes);
	memcpy(results, p, sizeof *p);
	*found = heuristicStatus == 0;
	return success;
}

API cublasLtMatmul(Context *h, Operation *o, const float *alpha, const float *a, Layout *la, const float *b, Layout *lb, const float *beta, const float *c, Layout *lc, float *d, Layout *ld, const Preference *algorithm, void *workspace, size_t workspaceBytes, Stream *s) {
	if (!h)
		return notInitialized;
	if (!consistent(o, la, lb, lc, ld) || !algorithm || workspaceBytes < algorithm->workspace || (workspaceBytes && !workspace) || (uintptr_t)workspace % 256)
		return invalidValue;
	const float *matrices[] = {a, b, c, d};
	Layout *layouts[] = {la, lb, lc, ld};
	for (int i = 0; i < 4; i++)
		if (((uintptr_t)matrices[i] | 4 * layouts[i]->ld) % algorithm->alignment[i])
			return invalidValue;
	if (c != d || lc != ld) // only in-place products are emulated
		return notSupported;
	if (matmulStatus)
		return matmulStatus;
	int64_t m = ld->rows, n = ld->columns, stride = ld->ld;
	if (int status = gemm(s, o->transA, o->transB, m, n, o->transA ? la->rows : la->columns, alpha, a, la->ld, b, lb->ld, beta, d, stride, o->computeType))
		return status;
	const float *bias = o->epilogue & epilogueBias ? (const float *)real(o->bias) : nullptr;
	bool relu = o->epilogue & epilogueReLU;
	d = (float *)real(d);
	work(s, [=] {
		for (int64_t j = 0; j < n; j++)
			for (int64_t i = 0; i < m; i++) {
				float x = d[i + j * stride] + (bias ? bias[i] : 0);
				d[i + j * stride] = relu && x < 0 ? 0 : x;
			}
	});
	return success;
}
