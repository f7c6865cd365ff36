// Package onnxruntime (implementation detail) runs models with an installed ONNX Runtime library. ONNX Runtime supports
// all ONNX operators, and its 8-bit matrix multiplication is faster than floating point.
//
// [Open] loads the library at run time. This requires the build tag onnxruntime (or gpu), but no C compiler or
// headers.
package onnxruntime

import (
	"errors"
	"fmt"
	"strings"
	"unsafe"
)

// A Library is a loaded ONNX Runtime library. It stays loaded until the process exits.
type Library struct {
	Version string
	api     *[functions]uintptr
	env     uintptr
	memory  uintptr // OrtMemoryInfo for tensors in CPU memory
	threads int
}

// version is the version of ONNX Runtime's C API that this package requests. Later versions only append to the
// function table. ONNX Runtime 1.12 was the first release to support opset 17.
const version = 12

// Indexes into the function table, OrtApi in onnxruntime_c_api.h.
const (
	getErrorMessage                = 2
	createEnv                      = 3
	createSessionFromArray         = 8
	run                            = 9
	createSessionOptions           = 10
	setIntraOpNumThreads           = 24
	createTensorWithDataAsOrtValue = 49
	createCPUMemoryInfo            = 69
	releaseStatus                  = 93
	releaseSession                 = 95
	releaseValue                   = 96
	releaseSessionOptions          = 100
	functions                      = 101
)

// defaultNames are the library's file names in releases and system packages.
var defaultNames = []string{"libonnxruntime.so.1", "libonnxruntime.so"}

// Open loads the ONNX Runtime shared library at path. If path is empty, it searches LD_LIBRARY_PATH and the
// system's library directories. threads is the number of threads used per batch.
func Open(path string, threads int) (*Library, error) { return open(path, threads, version) }

func open(path string, threads int, version uintptr) (*Library, error) {
	names := defaultNames
	if path != "" {
		names = []string{path}
	}
	entry, err := load(names[0])
	if err != nil && len(names) > 1 {
		entry, err = load(names[1])
	}
	if err != nil {
		return nil, err
	}
	base := (*struct{ getAPI, getVersion uintptr })(pointer(invoke(entry)))
	l := &Library{Version: text(invoke(base.getVersion)), threads: threads}
	l.api = (*[functions]uintptr)(pointer(invoke(base.getAPI, version)))
	if l.api == nil {
		return nil, fmt.Errorf("ONNX Runtime %s is too old: install 1.%d or newer", l.Version, version)
	}
	const errorsOnly, deviceAllocator, defaultMemory = 3, 0, 0
	name := append([]byte("gorun"), 0)
	if err := l.call(createEnv, errorsOnly, uintptr(unsafe.Pointer(&name[0])), uintptr(unsafe.Pointer(&l.env))); err != nil {
		return nil, err
	}
	return l, l.call(createCPUMemoryInfo, deviceAllocator, defaultMemory, uintptr(unsafe.Pointer(&l.memory)))
}

// call invokes an API function that returns a status. Convert pointers to uintptr directly in the argument list, so
// that the memory they point to stays in place until the call returns.
//
//go:uintptrescapes
func (l *Library) call(f int, arguments ...uintptr) error {
	status := invoke(l.api[f], arguments...)
	if status == 0 {
		return nil
	}
	defer l.release(releaseStatus, status)
	why := text(invoke(l.api[getErrorMessage], status))
	return errors.New("ONNX Runtime: " + strings.Join(strings.Fields(why), " ")) // the message may span several lines
}

// release frees an object that ONNX Runtime allocated. f is the index of the matching release function in the API
// table.
func (l *Library) release(f int, what uintptr) { invoke(l.api[f], what) }

// pointer converts an address returned by a C function to a pointer.
func pointer(p uintptr) unsafe.Pointer { return *(*unsafe.Pointer)(unsafe.Pointer(&p)) }

// text copies a NUL-terminated C string.
func text(p uintptr) string {
	n := 0
	for *(*byte)(unsafe.Add(pointer(p), n)) != 0 {
		n++
	}
	return string(unsafe.Slice((*byte)(pointer(p)), n))
}
