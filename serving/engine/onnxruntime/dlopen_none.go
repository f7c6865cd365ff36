//go:build !((gpu || onnxruntime) && linux && (amd64 || arm64))

package onnxruntime

import "errors"

// Supported reports whether this program was built with support for loading shared libraries.
const Supported = false

// load would open the ONNX Runtime shared library. It always fails, because this build cannot load shared
// libraries.
func load(string) (uintptr, error) {
	return 0, errors.New("this program can't open libraries: build it with -tags onnxruntime, for Linux on amd64 or arm64")
}

// invoke would call a C function. It panics, because this build cannot load shared libraries.
func invoke(uintptr, ...uintptr) uintptr { panic("onnxruntime: built without the tag onnxruntime") }
