// What CUDA C adds to C++, on a processor: enough to compile the kernels in ../src. A block's
// threads are fibers of one thread, so that barriers and shuffles are real.
#pragma once

#include <math.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <functional>
#include <tuple>
#include <type_traits>

#define __device__
#define __host__
#define __global__
#define __forceinline__ inline
#define __restrict__ __restrict
#define __launch_bounds__(...)

struct uint3 {
	unsigned x, y, z;
};
struct alignas(8) float2 {
	float x, y;
};
struct alignas(16) float4 {
	float x, y, z, w;
};
static inline float4 make_float4(float x, float y, float z, float w) { return {x, y, z, w}; }
static inline float2 make_float2(float x, float y) { return {x, y}; }

namespace fake {

// Barrier lets so many fibers wait for each other.
struct Barrier {
	int live, arrived;
	unsigned generation;
};

struct Warp {
	Barrier barrier;
	alignas(16) char slots[2][32][32]; // two, as a lane may begin a shuffle while others end the last
};

struct Fiber {
	uint3 index;
	int number;
	void *stack; // where it is, while it has one
	void *at;    // its stack pointer, while another runs
	Barrier *waits;
	unsigned generation;
	unsigned shuffles;
	bool done;
};

struct Block {
	uint3 index, threads, grid;
	char *memory;
	Warp *warps;
};

// Those that run in this thread.
extern __thread Fiber *self __attribute__((tls_model("initial-exec")));
extern __thread Block *block __attribute__((tls_model("initial-exec")));

// wait returns when all live fibers of b have called it.
void wait(Barrier *b);

// fail ends the kernel.
[[noreturn]] void fail(const char *why);

// share is the block's memory that a declaration has, which site tells from others.
void *share(const void *site, size_t bytes);

// everyone is what each lane of the warp has, until the next shuffle but one.
template <class T> struct Everyone {
	const char (*slots)[32];
	T operator[](int lane) const {
		T v;
		memcpy(&v, slots[lane & 31], sizeof v);
		return v;
	}
};

template <class T> Everyone<T> everyone(T v) {
	static_assert(sizeof(T) <= 32, "a shuffle is of 32 bytes at most");
	Warp &w = block->warps[self->number / 32];
	char(*slots)[32] = w.slots[self->shuffles++ & 1];
	memcpy(slots[self->number % 32], &v, sizeof v);
	if (w.barrier.live != 32)
		fail("a shuffle in a warp of which lanes have ended");
	wait(&w.barrier);
	return {slots};
}

// Kernel is one that can be launched by its name.
struct Kernel {
	Kernel *next;
	const char *name;
	unsigned mostThreads = 1024;
	std::function<std::function<void()>(void **)> bind; // copies the arguments

	template <class... A> Kernel(const char *name, void (*f)(A...));
	static Kernel *all;
};

// real is where the numbers lie that a device pointer stands for.
void *real(const void *p);

template <class T> T argument(void *p) {
	T v;
	memcpy(&v, p, sizeof v);
	if constexpr (std::is_pointer_v<T>)
		v = (T)real((const void *)v);
	return v;
}

template <class... A, size_t... I> std::function<void()> bound(void (*f)(A...), void **from, std::index_sequence<I...>) {
	std::tuple<A...> arguments{argument<A>(from[I])...};
	return [=] { std::apply(f, arguments); };
}

template <class... A> Kernel::Kernel(const char *name, void (*f)(A...)) : next(all), name(name) {
	bind = [f](void **from) { return bound(f, from, std::index_sequence_for<A...>()); };
	all = this;
}

} // namespace fake

#define threadIdx (fake::self->index)
#define blockIdx (fake::block->index)
#define blockDim (fake::block->threads)
#define gridDim (fake::block->grid)

#define KERNEL(name, ...)                          \
	static void name(__VA_ARGS__);                 \
	static fake::Kernel kernel_##name(#name, name); \
	static void name(__VA_ARGS__)

#define SHARED(type, name, dimensions)  \
	typedef type shared_##name dimensions; \
	static char site_##name;               \
	shared_##name &name = *(shared_##name *)fake::share(&site_##name, sizeof(shared_##name))

static inline void __syncthreads() {
	extern void fake_syncthreads();
	fake_syncthreads();
}
template <class T> T __shfl_xor_sync(unsigned, T v, int lanes) { return fake::everyone(v)[threadIdx.x ^ lanes]; }
template <class T> T __shfl_sync(unsigned, T v, int lane) { return fake::everyone(v)[lane]; }
static inline unsigned __ballot_sync(unsigned, int holds) {
	auto held = fake::everyone(holds != 0);
	unsigned all = 0;
	for (int lane = 0; lane < 32; lane++)
		all |= (unsigned)held[lane] << lane;
	return all;
}
static inline int __clz(int x) { return x ? __builtin_clz(x) : 32; }
static inline unsigned __umulhi(unsigned a, unsigned b) { return (uint64_t)a * b >> 32; }
static inline int __ffs(int x) { return __builtin_ffs(x); }
static inline void __threadfence_system() {}

template <class T> T min(T a, T b) { return b < a ? b : a; }
template <class T> T max(T a, T b) { return a < b ? b : a; }
static inline float rsqrtf(float x) { return 1 / sqrtf(x); }
static inline float __fadd_rn(float a, float b) { return a + b; }
static inline float __fsub_rn(float a, float b) { return a - b; }
static inline float __fmul_rn(float a, float b) { return a * b; }
static inline float __fdiv_rn(float a, float b) { return a / b; }
static inline float __fsqrt_rn(float a) { return sqrtf(a); }
static inline double __dadd_rn(double a, double b) { return a + b; }
static inline double __dmul_rn(double a, double b) { return a * b; }
static inline double __ddiv_rn(double a, double b) { return a / b; }
static inline double __dsqrt_rn(double a) { return sqrt(a); }
static inline unsigned __float_as_uint(float x) {
	unsigned u;
	memcpy(&u, &x, 4);
	return u;
}
static inline float __uint_as_float(unsigned u) {
	float x;
	memcpy(&x, &u, 4);
	return x;
}
