// Package cukernel lets a custom operator launch its own CUDA kernels through gorgonia.org/cu.
//
// It requires the gpu build tag, cgo, and the CUDA header, which scripts/cu provides. See examples/cuda-kernel.
package cukernel
