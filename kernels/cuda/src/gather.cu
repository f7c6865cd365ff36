#include "half.h"
#include "report.h"

// Of a table's size slices, x has those in [from, from + held). The others count as zeros.
template <class T> __device__ __forceinline__ void gatherFrom(float *dst, const T *x, const float *places, unsigned n, unsigned count, int size, unsigned from, unsigned held, unsigned inner, Report *report) {
	EACH(i, n) {
		unsigned part = i / inner, listed = part % count, outer = part / count;
		unsigned slice = whole(places[listed], size, isIndex, listed, report) - from;
		dst[i] = slice < held ? toFloat(x[(outer * held + slice) * inner + i % inner]) : 0;
	}
}

KERNEL(gather, float *dst, const float *x, const float *places, unsigned n, unsigned count, int size, unsigned from, unsigned held, unsigned inner, Report *report) {
	gatherFrom(dst, x, places, n, count, size, from, held, inner, report);
}

KERNEL(gatherPacked, float *dst, const half *x, const float *places, unsigned n, unsigned count, int size, unsigned from, unsigned held, unsigned inner, Report *report) {
	gatherFrom(dst, x, places, n, count, size, from, held, inner, report);
}

// Of the parts that go to one place, the block of the first adds up all, in their order. It
// looks for them 256 at a time.
KERNEL(scatter, float *dst, const float *g, const float *places, unsigned count, int size, unsigned from, unsigned held, unsigned inner, Report *report) {
	SHARED(unsigned, found, [8]);
	unsigned first = blockIdx.x;
	float place = places[first];
	unsigned slice = whole(place, size, isIndex, first, report) - from;
	if (slice >= held)
		return;
	float *to = dst + (blockIdx.y * held + slice) * inner;
	g += blockIdx.y * count * inner;
	for (unsigned begin = 0; begin < count; begin += 256) {
		unsigned mine = begin + threadIdx.x;
		unsigned hits = __ballot_sync(~0u, mine < count && places[mine] == place);
		__syncthreads();
		if (threadIdx.x % 32 == 0)
			found[threadIdx.x / 32] = hits;
		__syncthreads();
		for (int warp = 0; warp < 8; warp++)
			for (unsigned rest = found[warp]; rest; rest &= rest - 1) {
				unsigned at = begin + 32 * warp + __ffs(rest) - 1;
				if (at < first)
					return;
				ALONG(i, inner) to[i] += g[at * inner + i];
			}
	}
}
