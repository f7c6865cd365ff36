// The updates of gorgonia's solvers. They follow worker/internal/fused/portable.go operation by operation, so that a
// rank on a GPU and a rank on a CPU compute the same bits.
#include "device.h"

namespace solver {

// The compiler never fuses these operations.
__device__ __forceinline__ float add(float a, float b) { return __fadd_rn(a, b); }
__device__ __forceinline__ float mul(float a, float b) { return __fmul_rn(a, b); }
__device__ __forceinline__ float quotient(float a, float b) { return __fdiv_rn(a, b); }
__device__ __forceinline__ float root(float a) { return __fsqrt_rn(a); }
__device__ __forceinline__ double add(double a, double b) { return __dadd_rn(a, b); }
__device__ __forceinline__ double mul(double a, double b) { return __dmul_rn(a, b); }
__device__ __forceinline__ double quotient(double a, double b) { return __ddiv_rn(a, b); }
__device__ __forceinline__ double root(double a) { return __dsqrt_rn(a); }

enum Rule { Vanilla, Momentum, Adaptive, Adam };

// Step is cuda.SolverStep. A launch gives each field 8 bytes.
template <class T> struct Step {
	Word rule, useL1, useL2, useBatch, useClip;
	alignas(8) T rate, l1, l2, perBatch, limit, beta1, fresh1, beta2, fresh2, unbias1, unbias2, epsilon;

	__device__ __forceinline__ T clip(T g) const { return !useClip ? g : g < -limit ? -limit : g > limit ? limit : g; }

	// gradient returns g with all options applied. x is the value that L1 and L2 regularize.
	__device__ __forceinline__ T gradient(T g, T x) const {
		if (useL1)
			g = add(g, mul(x < 0 ? T(-1) : x > 0 ? T(1) : x, l1));
		if (useL2)
			g = add(g, mul(x, l2));
		return clip(useBatch ? mul(g, perBatch) : g);
	}

	// change updates the moments of element i, and returns what to add to its weight w.
	__device__ __forceinline__ T change(T w, T g, T *m, T *v, unsigned i) const {
		switch (rule) {
		case Vanilla:
			return mul(gradient(g, w), rate);
		case Momentum:
			return m[i] = add(mul(m[i], beta1), mul(gradient(g, m[i]), rate));
		case Adaptive: {
			T square = m[i] = add(mul(m[i], beta1), mul(mul(g, g), fresh1));
			T d = mul(quotient(T(1), root(add(square, epsilon))), mul(clip(g), rate));
			return useL2 ? add(d, -mul(w, l2)) : d;
		}
		default: {
			g = gradient(g, w);
			T mean = m[i] = add(mul(m[i], beta1), mul(g, fresh1));
			T square = v[i] = add(mul(v[i], beta2), mul(mul(g, g), fresh2));
			return quotient(mul(mul(mean, unbias1), rate), add(root(mul(square, unbias2)), epsilon));
		}
		}
	}
};

static_assert(sizeof(Step<float>) == 17 * 8 && sizeof(Step<double>) == 17 * 8, "each field takes one cell");

} // namespace solver

KERNEL(solverFloat32, float *w, const float *g, float *m, float *v, unsigned n, solver::Step<float> u) {
	EACH(i, n) w[i] = solver::add(w[i], u.change(w[i], g[i], m, v, i));
}

KERNEL(solverFloat64, float *narrow, double *w, const double *g, double *m, double *v, unsigned n, solver::Step<double> u) {
	EACH(i, n) narrow[i] = w[i] = solver::add(w[i], u.change(w[i], g[i], m, v, i));
}
