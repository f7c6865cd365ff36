// Package gpuhandle gives the worker's packages the stream and the addresses of a device.GPU, without adding them to
// its public API.
package gpuhandle

import (
	"runtime"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// A Handle lets its holder launch kernels on a GPU's mirrors. device.GPU embeds one.
type Handle struct {
	device   *cuda.Device
	usesBLAS bool
	compute  *cuda.Stream
	address  Resolver
	hooks    Hooks
}

// A Resolver returns the device address of a host array's mirror, and reports whether it has one.
type Resolver func([]float32) (cuda.Pointer, bool)

// New returns the handle of a GPU that runs its kernels on compute.
func New(device *cuda.Device, usesBLAS bool, compute *cuda.Stream, address Resolver) Handle {
	hooks := Hooks{Refresh: func() error { return nil }, MakeRoom: func(int) error { return nil }, Lend: func() {}}
	return Handle{device, usesBLAS, compute, address, hooks}
}

// A GPU embeds a Handle.
type GPU interface{ self() *Handle }

func (h *Handle) self() *Handle { return h }

// Open returns the stream that runs the kernels of gpu, and the addresses of its mirrors.
func Open(gpu GPU) (*cuda.Stream, Resolver) {
	h := gpu.self()
	return h.compute, h.address
}

// Hooks are the calls that programs make to the owner of a GPU's mirrors. By default they do nothing.
type Hooks struct {
	Refresh  func() error          // before a run: uploads the mirrors that are stale
	MakeRoom func(bytes int) error // before an allocation: may release mirrors
	Lend     func()                // before the user's code gets the weights: makes their host memory current and writable
}

// HooksOf returns the hooks of gpu, to call or to replace.
func HooksOf(gpu GPU) *Hooks { return &gpu.self().hooks }

// UsesBLAS reports whether gpu multiplies matrices with cuBLAS.
func UsesBLAS(gpu GPU) bool { return gpu.self().usesBLAS }

// Do calls f on a thread on which the context of gpu is current.
func Do(gpu GPU, f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := gpu.self().device.Attach(); err != nil {
		return err
	}
	return f()
}

// Memory returns the free and the total bytes of gpu, across all processes.
func Memory(gpu GPU) (free, total uint64, err error) {
	err = Do(gpu, func() error {
		free, total, err = gpu.self().device.Room()
		return err
	})
	return free, total, err
}
