// Attention in tiles, of which no scores are kept (Dao et al. 2022, FlashAttention; the gradient as
// in Dao 2023, FlashAttention-2, where each number is summed by one block, in one order).
#include "block.h"
#include "random.h"
#include "scores.h"

// Masks holds the padding mask and the dropout settings.
struct Masks {
	const float *padding;           // batch × places, 0 at padding; or null
	const unsigned long long *keys; // dropout key per row, 0 for no dropout; or null
	float keep, scale;              // (1 - p)·2²⁴ and 1/(1 - p)
};

// Head locates a query head of one row, and the keys and values of its group.
struct Head {
	Heads h;
	int row, number;
	float scale;

	__device__ Head(const Heads &h, int number) : h(h), row(blockIdx.z), number(number), scale(rsqrtf(h.size)) {}
	__device__ int width() const { return h.count * h.size; }
	__device__ int step() const { return (h.count + 2 * h.groups) * h.size; }
	// of returns the offset of the queries (0), keys (1) or values (2).
	__device__ int of(int part) const {
		int head = part == 0 ? number : h.count + (part - 1) * h.groups + number / (h.count / h.groups);
		return row * h.places * step() + head * h.size;
	}
	__device__ int result() const { return row * h.places * width() + number * h.size; }
	__device__ int saved() const { return (row * h.count + number) * h.places; }
	__device__ HeadMatrix input(const float *qkv, int part) const { return {qkv + of(part), step(), h.places, h.size}; }
	__device__ HeadMatrix output(const float *g) const { return {g + result(), width(), h.places, h.size}; }
	// firstKey returns the start of a query's sliding window.
	__device__ int firstKey(int query) const { return max(query + 1 - h.window, 0); }
};

// Origin is the first position and the first column of the results that a block computes.
template <class Form> struct Origin {
	int place, column;

	__device__ explicit Origin(const Heads &h) {
		int tiles = (h.places + Form::places - 1) / Form::places;
		place = (Form::slice ? blockIdx.x % tiles : blockIdx.x) * Form::places;
		column = blockIdx.x / tiles * Form::slice;
	}
};

// The CPU draws dropout masks for blocks of this many queries, and counts keys from the first that
// the block attends to. It equals the constant queries in package op.
const int dropoutQueries = 64;

// TileMask has a bit for each of a thread's scores in a tile, which saves registers.
template <class Form> struct TileMask {
	static const int each = Form::Scores::each;
	unsigned visible = 0, dropped = 0;
	float scale;

	// The tile starts at the given query and key. Its lines are queries, or keys if it is transposed.
	__device__ __forceinline__ TileMask(const Head &h, const Masks &masks, int firstQuery, int firstKey, bool transposed) {
		unsigned long long ofRow = masks.keys ? masks.keys[h.row] : 0, ofHead = mixKeys(ofRow, h.h.firstHead + h.number);
		scale = ofRow ? masks.scale : 1;
#pragma unroll 1
		for (int bit = 0; bit < Form::lines * each; bit++) {
			int line = Form::line(bit / each), column = Form::column(bit % each);
			int query = firstQuery + (transposed ? column : line), key = firstKey + (transposed ? line : column);
			if (max(query, key) >= h.h.places || key < h.firstKey(query) || (h.h.causal && key > query))
				continue;
			if (masks.padding && masks.padding[h.row * h.h.places + key] == 0)
				continue;
			visible |= 1u << bit;
			if (ofRow && !survives(mixKeys(ofHead, query), key - h.firstKey(query - query % dropoutQueries), masks.keep))
				dropped |= 1u << bit;
		}
	}
	__device__ __forceinline__ bool sees(int i, int j) const { return visible >> (i * each + j) & 1; }
	__device__ __forceinline__ float drop(int i, int j, float x) const { return dropped >> (i * each + j) & 1 ? 0 : x * scale; }
};

// multiplyTiles sets to = a·bᵀ, for the block's rows of a and a tile of b's rows from other on. It loads
// own only if that is missing or sliced. Afterwards, others holds the block's columns of b.
template <class Form>
__device__ __forceinline__ void multiplyTiles(typename Form::Scores &to, typename Form::Own &own, const HeadMatrix &a, bool missing, typename Form::Others &others, const HeadMatrix &b, int other, Origin<Form> origin) {
	to = {};
	int column = origin.column;
	do {
		column = column + Form::slice < a.size ? column + Form::slice : 0;
		__syncthreads();
		if (missing || Form::slice > 0)
			load(own, a, origin.place, column);
		load(others, b, other, column);
		__syncthreads();
		Form::multiply(to, own, others);
	} while (Form::slice > 0 && column != origin.column);
}

// give writes what a block has summed for its places.
template <class Form> __device__ __forceinline__ void give(typename Form::Sums &sums, float *to, int step, Origin<Form> origin, float scale, const Heads &h) {
#pragma unroll
	for (int i = 0; i < Form::lines; i++)
#pragma unroll
		for (int j = 0; j < Form::Sums::each; j++) {
			int place = origin.place + Form::line(i), k = origin.column + Form::column(j);
			if (place < h.places && k < h.size)
				to[place * step + k] = scale * sums.at(i, j);
		}
}

// A block has some queries, and goes over the keys.
template <class Form> __device__ __forceinline__ void attend(float *dst, float *saved, const float *qkv, const Masks &masks, const Heads &sizes) {
	typedef typename Form::Own Own;
	typedef typename Form::Others Others;
	SHARED(Own, queries, );
	SHARED(Others, others, );
	Head h(sizes, blockIdx.y);
	Origin<Form> origin(sizes);
	int first = origin.place;
	typename Form::Sums sums = {};
	float top[Form::lines], all[Form::lines];
#pragma unroll
	for (int i = 0; i < Form::lines; i++) {
		top[i] = -INFINITE;
		all[i] = 0;
	}
	int begin = h.firstKey(first), end = sizes.causal ? min(first + Form::places, (int)sizes.places) : sizes.places;
	for (int key = begin; key < end; key += Form::others) {
		TileMask<Form> mask(h, masks, first, key, false);
		typename Form::Scores shares;
		multiplyTiles(shares, queries, h.input(qkv, 0), key == begin, others, h.input(qkv, 1), key, origin);
#pragma unroll
		for (int i = 0; i < Form::lines; i++) {
			float best = top[i], sum = 0;
#pragma unroll
			for (int j = 0; j < Form::Scores::each; j++) {
				shares.at(i, j) = mask.sees(i, j) ? shares.at(i, j) * h.scale : -INFINITE;
				best = fmaxf(best, shares.at(i, j));
			}
			for (int lanes = Form::lanes / 2; lanes > 0; lanes /= 2)
				best = fmaxf(best, __shfl_xor_sync(~0u, best, lanes));
			float shift = best == -INFINITE ? 0 : best; // all keys so far may be masked
#pragma unroll
			for (int j = 0; j < Form::Scores::each; j++) {
				float share = expf(shares.at(i, j) - shift);
				sum += share;
				shares.at(i, j) = mask.drop(i, j, share);
			}
			for (int lanes = Form::lanes / 2; lanes > 0; lanes /= 2)
				sum += __shfl_xor_sync(~0u, sum, lanes);
			float before = expf(top[i] - shift);
			top[i] = best;
			all[i] = all[i] * before + sum;
#pragma unroll
			for (int j = 0; j < Form::Sums::each; j++)
				sums.at(i, j) *= before;
		}
		Form::leave(shares);
		__syncthreads();
		load(others, h.input(qkv, 2), key, origin.column);
		__syncthreads();
		Form::add(sums, shares, others);
	}
#pragma unroll
	for (int i = 0; i < Form::lines; i++) {
		int query = first + Form::line(i);
#pragma unroll
		for (int j = 0; j < Form::Sums::each; j++)
			sums.at(i, j) = all[i] == 0 ? 0 : sums.at(i, j) / all[i];
		if (threadIdx.x % Form::lanes == 0 && origin.column == 0 && query < sizes.places)
			saved[h.saved() + query] = all[i] == 0 ? 0 : top[i] + logf(all[i]);
	}
	give<Form>(sums, dst + h.result(), h.width(), origin, 1, sizes);
}

// A warp has one place: the product of the result there with its gradient.
KERNEL(attentionProducts, float *products, const float *result, const float *g, int n, Heads sizes) {
	for (int i = blockIdx.x * 8 + threadIdx.x / 32; i < n; i += gridDim.x * 8) {
		int place = i % sizes.places, head = i / sizes.places % sizes.count, row = i / sizes.places / sizes.count;
		int at = ((row * sizes.places + place) * sizes.count + head) * sizes.size;
		float sum = 0;
		for (int k = threadIdx.x % 32; k < sizes.size; k += 32)
			sum += result[at + k] * g[at + k];
		for (int lanes = 16; lanes > 0; lanes /= 2)
			sum += __shfl_xor_sync(~0u, sum, lanes);
		if (threadIdx.x % 32 == 0)
			products[i] = sum;
	}
}

// A block has some queries: dQ = scale · Σ dS·K, where P = e^(scale·Q·K - saved) are the shares and
// dS = P·(dropout(g·V) - products). Its own tiles are loaded once where there is room for both.
template <class Form> __device__ __forceinline__ void ofQueries(float *dst, const float *products, const float *saved, const float *qkv, const float *g, const Masks &masks, const Heads &sizes) {
	typedef typename Form::Own Own;
	typedef typename Form::Others Others;
	SHARED(Own, own, [Form::kept]);
	SHARED(Others, others, );
	Own &gradient = own[0], &queries = own[Form::kept - 1];
	Head h(sizes, blockIdx.y);
	Origin<Form> origin(sizes);
	int first = origin.place;
	typename Form::Sums sums = {};
	int begin = h.firstKey(first), end = sizes.causal ? min(first + Form::places, (int)sizes.places) : sizes.places;
	for (int key = begin; key < end; key += Form::others) {
		bool missing = Form::kept == 1 || key == begin;
		TileMask<Form> mask(h, masks, first, key, false);
		typename Form::Scores slopes, scores;
		multiplyTiles(slopes, gradient, h.output(g), missing, others, h.input(qkv, 2), key, origin);
		multiplyTiles(scores, queries, h.input(qkv, 0), missing, others, h.input(qkv, 1), key, origin);
#pragma unroll
		for (int i = 0; i < Form::lines; i++) {
			int query = first + Form::line(i);
			bool there = query < sizes.places;
			float log = there ? saved[h.saved() + query] : 0, product = there ? products[h.saved() + query] : 0;
#pragma unroll
			for (int j = 0; j < Form::Scores::each; j++)
				slopes.at(i, j) = mask.sees(i, j) ? expf(scores.at(i, j) * h.scale - log) * (mask.drop(i, j, slopes.at(i, j)) - product) : 0;
		}
		Form::leave(slopes);
		__syncthreads();
		Form::add(sums, slopes, others);
	}
	give<Form>(sums, dst + h.of(0), h.step(), origin, h.scale, sizes);
}

// A block has some keys: dK = scale · Σ dS·Q, and dV = Σ dropout(P)·g, over all query heads of their group.
template <class Form> __device__ __forceinline__ void ofKeys(float *dst, const float *products, const float *saved, const float *qkv, const float *g, const Masks &masks, const Heads &sizes) {
	typedef typename Form::Own Own;
	typedef typename Form::Others Others;
	SHARED(Own, own, [Form::kept]);
	SHARED(Others, others, );
	Own &keys = own[0], &values = own[Form::kept - 1];
	int perGroup = sizes.count / sizes.groups;
	Head group(sizes, blockIdx.y * perGroup);
	Origin<Form> origin(sizes);
	int first = origin.place;
	typename Form::Sums dK = {}, dV = {};
	int begin = sizes.causal ? first : 0, end = min(first + Form::places - 1 + sizes.window, (int)sizes.places);
	int tiles = (end - begin + Form::others - 1) / Form::others; // per query head
	for (int tile = 0; tile < perGroup * tiles; tile++) {
		Head h(sizes, group.number + tile / tiles);
		int query = begin + tile % tiles * Form::others;
		bool missing = Form::kept == 1 || tile == 0;
		TileMask<Form> mask(h, masks, query, first, true);
		typename Form::Scores shares, slopes;
		multiplyTiles(shares, keys, group.input(qkv, 1), missing, others, h.input(qkv, 0), query, origin);
		multiplyTiles(slopes, values, group.input(qkv, 2), missing, others, h.output(g), query, origin);
#pragma unroll
		for (int j = 0; j < Form::Scores::each; j++) {
			int other = query + Form::column(j);
			bool there = other < sizes.places;
			float log = there ? saved[h.saved() + other] : 0, product = there ? products[h.saved() + other] : 0;
#pragma unroll
			for (int i = 0; i < Form::lines; i++) {
				float share = mask.sees(i, j) ? expf(shares.at(i, j) * h.scale - log) : 0;
				shares.at(i, j) = mask.drop(i, j, share);
				slopes.at(i, j) = share * (mask.drop(i, j, slopes.at(i, j)) - product);
			}
		}
		Form::leave(shares);
		__syncthreads();
		Form::add(dV, shares, others);
		__syncthreads();
		Form::leave(slopes);
		load(others, h.input(qkv, 0), query, origin.column);
		__syncthreads();
		Form::add(dK, slopes, others);
	}
	give<Form>(dK, dst + group.of(1), group.step(), origin, group.scale, sizes);
	give<Form>(dV, dst + group.of(2), group.step(), origin, 1, sizes);
}

// MASKS declares the fields of Masks as kernel parameters.
#define MASKS const float *padding, const unsigned long long *keys, float keep, float scale

// ATTENTION defines the forward and backward kernels for tiles with size columns.
#define ATTENTION(name, Form, size)                                                                                                                       \
	KERNEL(attention##name, float *dst, float *saved, const float *qkv, MASKS, Heads sizes) {                                                             \
		attend<Form<size>>(dst, saved, qkv, {padding, keys, keep, scale}, sizes);                                                                         \
	}                                                                                                                                                     \
	KERNEL(attentionGradientQueries##name, float *dst, const float *products, const float *saved, const float *qkv, const float *g, MASKS, Heads sizes) { \
		ofQueries<Form<size>>(dst, products, saved, qkv, g, {padding, keys, keep, scale}, sizes);                                                         \
	}                                                                                                                                                     \
	KERNEL(attentionGradientKeys##name, float *dst, const float *products, const float *saved, const float *qkv, const float *g, MASKS, Heads sizes) {    \
		ofKeys<Form<size>>(dst, products, saved, qkv, g, {padding, keys, keep, scale}, sizes);                                                            \
	}

ATTENTION(32, ExactScores, 32)
ATTENTION(64, ExactScores, 64)
ATTENTION(128, ExactScores, 128)
ATTENTION(Sliced, SlicedScores, 128)
ATTENTION(32TF32, ScoresTF32, 32)
ATTENTION(64TF32, ScoresTF32, 64)
ATTENTION(128TF32, ScoresTF32, 128)
ATTENTION(32BFloat16, ScoresBFloat16, 32)
ATTENTION(64BFloat16, ScoresBFloat16, 64)
ATTENTION(128BFloat16, ScoresBFloat16, 128)
