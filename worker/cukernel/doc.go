// Package cukernel lets an operator launch CUDA kernels of the program's own, through gorgonia.org/cu.
//
// It needs the build tag gpu, cgo, and CUDA's header, which scripts/cu provides. See examples/cuda-kernel.
package cukernel
