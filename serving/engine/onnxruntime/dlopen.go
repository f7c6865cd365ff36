//go:build (gpu || onnxruntime) && linux && (amd64 || arm64)

package onnxruntime

import (
	"fmt"

	"github.com/ebitengine/purego"
)

// Supported reports whether this program was built with support for loading shared libraries.
const Supported = true

// load opens the ONNX Runtime shared library and returns the address of its entry point, OrtGetApiBase.
func load(library string) (entry uintptr, err error) {
	handle, err := purego.Dlopen(library, purego.RTLD_NOW|purego.RTLD_LOCAL)
	if err != nil {
		return 0, err
	}
	if entry, err = purego.Dlsym(handle, "OrtGetApiBase"); err != nil {
		return 0, fmt.Errorf("%s is not ONNX Runtime: it has no OrtGetApiBase", library)
	}
	return entry, nil
}

// invoke calls a C function.
func invoke(symbol uintptr, arguments ...uintptr) uintptr {
	result, _, _ := purego.SyscallN(symbol, arguments...)
	return result
}
