// The products in attention: those of a block's own places with others, which are their scores, and
// of shares with what lies at the others. Who makes them is a form: ExactScores, or one of those
// that leave it to tensor cores.
// A thread has some of a result's numbers, at(i, j) in line(i) and column(j).
#pragma once
#include "tensorcore.h"

// Heads are the sizes: the same as in attention.go. At each place lie the queries of all heads,
// then the keys, then the values.
struct Heads {
	Word count, places, size, causal;
	Word groups;    // key-value heads
	Word window;    // 1 <= window <= places
	Word firstHead; // index of head 0 among the heads of all tensor-parallel shards
};

// Tile is numbers of some places, a head's at each: up to size of them, and 0 beyond. Of those that
// share a cell, the second is half a head after the first. Beside each other, four cells of each line
// are in banks of their own.
template <class Rounding, int places, int size> struct Tile {
	typedef Rounding Kind;
	static const int count = places, middle = size / 2;
	typename Kind::Cell numbers[places][size / Kind::each + 4];

	__device__ __forceinline__ float4 four(int place, int k) const { return *(const float4 *)&numbers[place][k]; }
};

// HeadMatrix is one head's queries, keys, values or output gradient: places × size, with rows step apart.
struct HeadMatrix {
	const float *at;
	int step, places, size;
};

// load fills a tile from a matrix, starting at row first and at the given column.
template <class Tile> __device__ __forceinline__ void load(Tile &to, const HeadMatrix &from, int first, int column) {
	for (int i = threadIdx.x; i < Tile::count * Tile::middle; i += blockDim.x) {
		int place = i / Tile::middle, k = i % Tile::middle, size = from.size - column;
		bool there = first + place < from.places;
		const float *line = from.at + (there ? first + place : 0) * from.step + column;
		Tile::Kind::keep(&to.numbers[place][k], Tile::middle, there && k < size ? line[k] : 0, there && k + Tile::middle < size ? line[k + Tile::middle] : 0);
	}
}

__device__ __forceinline__ float dot(float4 a, float4 b) { return a.x * b.x + a.y * b.y + a.z * b.z + a.w * b.w; }

// ExactScores has a thread multiply in single precision. A warp has four lines, a lane of it every
// 32nd column.
template <int size> struct ExactScores {
	static const int places = 32, others = 32; // a block's own, and those of a tile
	static const int kept = 1;                 // tiles of its own that there is room for
	static const int lines = 4, lanes = 32;    // that a thread has, and that have a line together
	static const int slice = 0;                // see SlicedScores
	typedef Tile<Single, places, size> Own;
	typedef Tile<Single, others, size> Others;
	template <int columns> struct Part {
		static const int each = columns / lanes; // of a line
		float of[lines][each];

		__device__ __forceinline__ float &at(int i, int j) { return of[i][j]; }
	};
	typedef Part<others> Scores;
	typedef Part<size> Sums;

	static __device__ __forceinline__ int line(int i) { return threadIdx.x / 32 * 4 + i; }
	static __device__ __forceinline__ int column(int j) { return threadIdx.x % 32 + 32 * j; }

	// multiply adds the products of all pairs of places in two tiles.
	static __device__ __forceinline__ void multiply(Scores &to, const Own &a, const Others &b) {
#pragma unroll 4
		for (int k = 0; k < size; k += 4) {
			float4 other = b.four(column(0), k);
#pragma unroll
			for (int i = 0; i < lines; i++)
				to.of[i][0] += dot(a.four(line(i), k), other);
		}
	}

	// Shares are what lanes leave to each other. Beside each other, four numbers of each line are
	// in banks of their own.
	typedef float Shares[places][others + 4];
	static __device__ __forceinline__ Shares &common() {
		SHARED(Shares, shares, );
		return shares;
	}
	// leave comes before add, and a barrier between.
	static __device__ __forceinline__ void leave(const Scores &shares) {
#pragma unroll
		for (int i = 0; i < lines; i++)
			common()[line(i)][column(0)] = shares.of[i][0];
	}

	// add adds shares of the numbers in a tile.
	static __device__ __forceinline__ void add(Sums &to, const Scores &, const Others &from) {
		const Shares &shares = common();
#pragma unroll 2
		for (int other = 0; other < others; other += 4) {
			float4 share[lines];
#pragma unroll
			for (int i = 0; i < lines; i++)
				share[i] = *(const float4 *)&shares[line(i)][other];
#pragma unroll
			for (int j = 0; j < Sums::each; j++) {
				int k = column(j);
				float4 numbers = make_float4(from.numbers[other][k], from.numbers[other + 1][k], from.numbers[other + 2][k], from.numbers[other + 3][k]);
#pragma unroll
				for (int i = 0; i < lines; i++)
					to.of[i][j] += dot(share[i], numbers);
			}
		}
	}
};

// SlicedScores is for heads that don't fit in a tile. A block computes one slice of the result's
// columns, for which it sums the scores over all slices.
template <int size> struct SlicedScores : ExactScores<size> {
	static const int slice = size;
};

// CoreScores is what those forms have in common that leave it to tensor cores. Each of the 4 warps has
// 16 lines, and a lane what addProduct leaves it.
template <class Kind, int size> struct CoreScores {
	static const int cells = size / Kind::each; // of a place
	static const int places = 64, others = cells > 64 ? 16 : 32;
	static const int kept = cells > 64 ? 1 : 2;
	static const int lines = 2, lanes = 4;
	static const int slice = 0;
	typedef Tile<Kind, places, size> Own;
	typedef Tile<Kind, others, size> Others;
	template <int columns> struct Part {
		static const int each = columns / lanes; // of a line
		float of[columns / 8][4];

		__device__ __forceinline__ float &at(int i, int j) { return of[j / 2][2 * i + j % 2]; }
	};
	typedef Part<others> Scores;
	typedef Part<size> Sums;

	static __device__ __forceinline__ int line(int i) { return threadIdx.x / 32 * 16 + threadIdx.x % 32 / 4 + 8 * i; }
	static __device__ __forceinline__ int column(int j) { return j / 2 * 8 + threadIdx.x % 4 * 2 + j % 2; }

	static __device__ __forceinline__ void multiply(Scores &to, const Own &a, const Others &b) {
		int g = threadIdx.x % 32 / 4, t = threadIdx.x % 4;
#pragma unroll 4
		for (int k = t; k < cells; k += 8) {
			const typename Kind::Cell left[4] = {a.numbers[line(0)][k], a.numbers[line(1)][k], a.numbers[line(0)][k + 4], a.numbers[line(1)][k + 4]};
#pragma unroll
			for (int i = 0; i < others / 8; i++) {
				const typename Kind::Cell right[2] = {b.numbers[8 * i + g][k], b.numbers[8 * i + g][k + 4]};
				addProduct(to.of[i], left, right);
			}
		}
	}

	static __device__ __forceinline__ void leave(const Scores &) {}
};

// In which order a sum takes the others is free: in that of column, a lane has the very shares that
// addProduct wants of it.

template <int size> struct ScoresTF32 : CoreScores<TF32, size> {
	typedef CoreScores<TF32, size> Core;

	static __device__ __forceinline__ void add(typename Core::Sums &to, const typename Core::Scores &shares, const typename Core::Others &from) {
		int g = threadIdx.x % 32 / 4;
#pragma unroll
		for (int i = 0; i < Core::others / 8; i++) {
			const float(&own)[4] = shares.of[i];
			const float left[4] = {toTF32(own[0]), toTF32(own[2]), toTF32(own[1]), toTF32(own[3])};
#pragma unroll
			for (int j = 0; j < size / 8; j++) {
				const float right[2] = {from.numbers[Core::column(2 * i)][8 * j + g], from.numbers[Core::column(2 * i + 1)][8 * j + g]};
				addProduct(to.of[j], left, right);
			}
		}
	}
};

template <int size> struct ScoresBFloat16 : CoreScores<BFloat16, size> {
	typedef CoreScores<BFloat16, size> Core;

	static __device__ __forceinline__ void add(typename Core::Sums &to, const typename Core::Scores &shares, const typename Core::Others &from) {
		int g = threadIdx.x % 32 / 4;
#pragma unroll
		for (int i = 0; i < Core::others / 16; i++) {
			const float(&a)[4] = shares.of[2 * i], (&b)[4] = shares.of[2 * i + 1];
			const Pair left[4] = {toPair(a[0], a[1]), toPair(a[2], a[3]), toPair(b[0], b[1]), toPair(b[2], b[3])};
#pragma unroll
			for (int j = 0; j < size / 16; j++) {
				Pair of[4];
#pragma unroll
				for (int other = 0; other < 4; other++)
					of[other] = from.numbers[Core::column(4 * i + other)][8 * j + g];
				const Pair right[2] = {firsts(of[0], of[1]), firsts(of[2], of[3])};
				const Pair after[2] = {seconds(of[0], of[1]), seconds(of[2], of[3])};
				addProduct(to.of[j], left, right);
				addProduct(to.of[j + size / 16], left, after);
			}
		}
	}
};
