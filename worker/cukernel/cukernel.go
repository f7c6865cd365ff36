//go:build gpu && cgo && linux && amd64

package cukernel

import (
	"errors"
	"fmt"
	"math"
	"reflect"
	"unsafe"

	"gorgonia.org/cu"

	"github.com/gorun-ml/gorun/kernels/cuda"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/op"
)

// Call is an operator's launch in the types of package cu. The context is current on the calling thread.
//
// What is queued on the stream is recorded once and replayed in later steps. So a launch may queue kernels
// and copies, but must not wait for the device, nor allocate there.
type Call struct {
	Context cu.CUContext
	Stream  cu.Stream
	In      []cu.DevicePtr
	Out     cu.DevicePtr
	Saved   cu.DevicePtr // of an op.Saver

	device *cuda.Device
}

// Of is l for package cu. It holds until the operator's Launch returns.
func Of(l *op.Launch) Call {
	device, context, stream := l.On.Handles()
	c := Call{Context: wrapped[cu.CUContext](context), Stream: wrapped[cu.Stream](stream), Out: cu.DevicePtr(l.Out.At), Saved: cu.DevicePtr(l.Saved), device: device}
	for _, in := range l.In {
		c.In = append(c.In, cu.DevicePtr(in.At))
	}
	return c
}

// wrapped is a handle in its type of package cu, which has no constructor: a struct of nothing but the handle.
func wrapped[T cu.CUContext | cu.Stream](handle uintptr) T { return *(*T)(unsafe.Pointer(&handle)) }

// Kernel is a function of a module, which is loaded when a device first needs it and goes with that.
type Kernel struct {
	PTX  string // the module, as nvcc -ptx writes it
	Name string // of a kernel that is extern "C"
}

// module is one that a device has loaded.
type module struct{ cu.Module }

// Close unloads it.
func (m module) Close() error { return Err(m.Unload()) }

// Function is k on the call's device, for launches that Launch can't express.
func (c Call) Function(k Kernel) (cu.Function, error) {
	loaded, err := cuda.Own(c.device, k.PTX, func() (module, error) {
		m, err := cu.LoadData(k.PTX)
		return module{m}, Err(err)
	})
	if err != nil {
		return cu.Function{}, mistake(fmt.Errorf("GPU kernel %s: loading its PTX, which nvcc -arch=compute_80 -ptx writes: %w", k.Name, err))
	}
	f, err := loaded.Function(k.Name)
	if err != nil {
		return f, mistake(fmt.Errorf(`GPU kernel %s, which the PTX must have as extern "C": %w`, k.Name, Err(err)))
	}
	return f, nil
}

// mistake is err as one that ends the job, where the program is at fault and no other rank would fare better.
func mistake(err error) error {
	if s, ok := errors.AsType[*cuda.Status](err); ok {
		switch s.Code {
		case 200, 209, 218, 222, 500: // no image, none for this device, wrong PTX, too new PTX, no such name
			return worker.BadInput(errors.New(err.Error()))
		}
	}
	return err
}

// Launch queues k for so many blocks of so many threads. Its arguments are of the types cu.DevicePtr,
// float32 and int, which is C's int or long long.
func (c Call) Launch(k Kernel, blocks, threads int, arguments ...any) error {
	f, err := c.Function(k)
	if err != nil {
		return err
	}
	// Package cu reads 8 bytes of each argument, whatever its type.
	cells, places := make([]uint64, len(arguments)), make([]unsafe.Pointer, len(arguments))
	for i, argument := range arguments {
		switch a := argument.(type) {
		case cu.DevicePtr:
			cells[i] = uint64(a)
		case float32:
			cells[i] = uint64(math.Float32bits(a))
		case int:
			cells[i] = uint64(a)
		default:
			return worker.BadInput(fmt.Errorf("GPU kernel %s: argument %d is a %T: want a cu.DevicePtr, a float32 or an int", k.Name, i+1, a))
		}
		places[i] = unsafe.Pointer(&cells[i])
	}
	if err := f.Launch(blocks, 1, 1, threads, 1, 1, 0, c.Stream, places); err != nil {
		return fmt.Errorf("GPU kernel %s: %w", k.Name, Err(err))
	}
	return nil
}

// Err is an error of package cu's as gorun tells them apart: a rank whose device is lost gets replaced.
func Err(err error) error {
	if err == nil || reflect.TypeOf(err) != reflect.TypeOf(cu.Success) {
		return err
	}
	return &cuda.Status{Code: int(reflect.ValueOf(err).Int()), Text: err.Error()}
}
