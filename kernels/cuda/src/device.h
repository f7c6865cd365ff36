// What the kernels need beside the language. They are compiled as CUDA C for devices, and as
// C++ for the driver that tests run without one (../cudatest/driver): what differs is here.
#pragma once

#ifdef __CUDACC__
// A kernel has at most 256 threads a block, whose registers fit whatever they are.
#define KERNEL(name, ...) extern "C" __global__ void name(__VA_ARGS__)
// WIDE is one of up to 1024. The driver's compiler has to know, or might take so many registers
// that no such block can start.
#define WIDE(name, ...) extern "C" __global__ void __launch_bounds__(1024) name(__VA_ARGS__)
// TILED is one of 256 that needs many registers: two blocks share a processor's.
#define TILED(name, ...) extern "C" __global__ void __launch_bounds__(256, 2) name(__VA_ARGS__)
// SHARED declares memory of the block: SHARED(float, tile, [16][17]).
// Loads of four numbers at once need its alignment of 16 bytes.
#define SHARED(type, name, dimensions) __shared__ __align__(16) type name dimensions
#else
#include "language.h"
#define WIDE KERNEL
#define TILED KERNEL
#endif

typedef long long int64;

// Word is an integer among others in a struct, where launch gives each 8 bytes.
struct Word {
	int value, zero;
	__device__ __forceinline__ operator int() const { return value; }
};

// Tensors have less than 2³¹ numbers, as launch sees to: divisions of 64 bits would take longer
// than memory does.

// EACH goes over the numbers of a grid's threads below n.
#define EACH(i, n) for (unsigned i = blockIdx.x * blockDim.x + threadIdx.x; i < (n); i += gridDim.x * blockDim.x)

// ALONG goes over the numbers of a block's threads below n.
#define ALONG(i, n) for (unsigned i = threadIdx.x; i < (n); i += blockDim.x)
