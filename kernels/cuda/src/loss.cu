#include "block.h"
#include "report.h"

// Exponents are what a softmax of n logits is made of: the largest, and the sum of eᶻ⁻ˡᵃʳᵍᵉˢᵗ.
struct Exponents {
	float top;
	double sum;

	__device__ Exponents(const float *z, int n) : top(-INFINITE), sum(0) {
		ALONG(i, n) top = Larger()(top, z[i]);
		top = largest(top);
		ALONG(i, n) sum += expf(z[i] - top);
		sum = ::sum(sum);
	}
	__device__ double log() const { return top + ::log(sum); }
};

// A block has one position of one row.
WIDE(crossEntropy, float *loss, const float *logits, const float *labels, int classes) {
	logits += blockIdx.x * classes;
	labels += blockIdx.x * classes;
	double all = Exponents(logits, classes).log(), own = 0;
	ALONG(i, classes) {
		if (labels[i] != 0)
			own += labels[i] * (all - logits[i]);
	}
	own = sum(own);
	if (threadIdx.x == 0)
		loss[blockIdx.x] = own;
}

WIDE(crossEntropyGradient, float *dst, const float *logits, const float *labels, const float *g, int positions, int classes) {
	dst += blockIdx.x * classes;
	logits += blockIdx.x * classes;
	labels += blockIdx.x * classes;
	float given = g[blockIdx.x / positions] / positions;
	if (given == 0) { // padding
		ALONG(i, classes) dst[i] = 0;
		return;
	}
	Exponents e(logits, classes);
	double shares = 0;
	ALONG(i, classes) shares += labels[i];
	float scale = given * sum(shares) / e.sum;
	ALONG(i, classes) dst[i] = scale * expf(logits[i] - e.top) - given * labels[i];
}

// A position whose label is negative has no loss.
WIDE(crossEntropyIndex, float *loss, const float *logits, const float *labels, int classes, Report *report) {
	float own = labels[blockIdx.x];
	if (own < 0) {
		if (threadIdx.x == 0)
			loss[blockIdx.x] = 0;
		return;
	}
	logits += blockIdx.x * classes;
	double all = Exponents(logits, classes).log();
	if (threadIdx.x == 0)
		loss[blockIdx.x] = all - logits[whole(own, classes, isLabel, blockIdx.x, report)];
}

WIDE(crossEntropyIndexGradient, float *dst, const float *logits, const float *labels, const float *g, int positions, int classes, Report *report) {
	int row = blockIdx.x / positions;
	dst += blockIdx.x * classes;
	logits += blockIdx.x * classes;
	float own = labels[blockIdx.x], given = g[row];
	if (given == 0 || own < 0) {
		ALONG(i, classes) dst[i] = 0;
		return;
	}
	double counted = 0;
	ALONG(i, positions) counted += labels[row * positions + i] >= 0;
	given /= (float)sum(counted);
	int k = whole(own, classes, isLabel, blockIdx.x, report);
	Exponents e(logits, classes);
	float scale = given / e.sum;
	ALONG(i, classes) dst[i] = scale * expf(logits[i] - e.top) - (i == k ? given : 0);
}

// The next three kernels are the vocabulary-parallel cross-entropy. A shard has the classes in [from, from + held).
// Each position has a record of 2·shards + 1 values, which op.CrossEntropyPart describes.
WIDE(crossEntropyShard, float *records, const float *logits, const float *labels, int classes, unsigned from, unsigned held, int shard, int shards, Report *report) {
	float own = labels[blockIdx.x];
	if (own < 0)
		return;
	logits += blockIdx.x * held;
	Exponents e(logits, held);
	if (threadIdx.x != 0)
		return;
	float *record = records + blockIdx.x * (2 * shards + 1);
	record[2 * shard] = e.top;
	record[2 * shard + 1] = e.top == -INFINITE ? 0 : e.sum; // all of a shard's classes may be masked out
	unsigned k = whole(own, classes, isLabel, blockIdx.x, report) - from;
	if (k < held)
		record[2 * shards] = logits[k];
}

KERNEL(crossEntropyJoin, float *loss, float *saved, const float *records, const float *labels, unsigned n, int shards) {
	EACH(i, n) {
		const float *record = records + i * (2 * shards + 1);
		float top = -INFINITE;
		for (int s = 0; s < shards; s++)
			top = Larger()(top, record[2 * s]);
		double all = 0;
		for (int s = 0; s < shards; s++)
			all += (double)record[2 * s + 1] * expf(record[2 * s] - top);
		saved[2 * i] = top;
		saved[2 * i + 1] = all;
		loss[i] = labels[i] < 0 ? 0 : top + log(all) - record[2 * shards];
	}
}

WIDE(crossEntropyShardGradient, float *dst, const float *logits, const float *labels, const float *g, const float *saved, int positions, unsigned from, unsigned held) {
	int row = blockIdx.x / positions;
	dst += blockIdx.x * held;
	logits += blockIdx.x * held;
	float own = labels[blockIdx.x], given = g[row];
	if (given == 0 || own < 0) {
		ALONG(i, held) dst[i] = 0;
		return;
	}
	double counted = 0;
	ALONG(i, positions) counted += labels[row * positions + i] >= 0;
	given /= (float)sum(counted);
	float top = saved[2 * blockIdx.x], scale = given / saved[2 * blockIdx.x + 1];
	ALONG(i, held) dst[i] = scale * expf(logits[i] - top) - (from + i == (unsigned)own ? given : 0);
}

// meanLoss is the mean over the positions of each row, or over those whose label isn't
// negative where there are such labels.
KERNEL(meanLoss, float *loss, const float *each, const float *labels, unsigned rows, int positions) {
	EACH(row, rows) {
		double all = 0;
		int counted = 0;
		for (unsigned i = row * positions; i < (row + 1) * positions; i++) {
			all += each[i];
			counted += !labels || labels[i] >= 0;
		}
		loss[row] = all / max(counted, 1);
	}
}

WIDE(squaredError, float *loss, const float *y, const float *target, int n) {
	double all = 0;
	ALONG(i, n) {
		double d = (double)y[blockIdx.x * n + i] - target[blockIdx.x * n + i];
		all += d * d / 2;
	}
	all = sum(all);
	if (threadIdx.x == 0)
		loss[blockIdx.x] = all;
}

KERNEL(squaredErrorGradient, float *dst, const float *y, const float *target, const float *g, unsigned all, int n) {
	EACH(i, all) {
		float given = g[i / n];
		dst[i] = given == 0 ? 0 : given * (y[i] - target[i]);
	}
}
