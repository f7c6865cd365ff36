// Package gpuhandle gives the worker's packages the stream and the addresses of a device.GPU, without adding them to
// its public API.
package gpuhandle

import "github.com/gorun-ml/gorun/kernels/cuda"

// A Handle lets its holder launch kernels on a GPU's mirrors. device.GPU embeds one.
type Handle struct {
	compute *cuda.Stream
	address Resolver
}

// A Resolver returns the device address of a host array's mirror, and reports whether it has one.
type Resolver func([]float32) (cuda.Pointer, bool)

// New returns the handle of a GPU that runs its kernels on compute.
func New(compute *cuda.Stream, address Resolver) Handle { return Handle{compute, address} }

func (h *Handle) self() *Handle { return h }

// Open returns the contents of the Handle that gpu embeds.
func Open(gpu interface{ self() *Handle }) (*cuda.Stream, Resolver) {
	h := gpu.self()
	return h.compute, h.address
}
