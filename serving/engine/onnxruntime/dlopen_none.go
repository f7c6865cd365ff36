//go:build !((gpu || onnxruntime) && linux && (amd64 || arm64))

package onnxruntime

import "errors"

// Supported reports whether this program was built with support for loading shared libraries.
const Supported = false

// load always fails in this build.
func load(string) (uintptr, error) {
	return 0, errors.New("this program can't open libraries: build it with -tags onnxruntime, for Linux on amd64 or arm64")
}

// invoke must not be called in this build.
func invoke(uintptr, ...uintptr) uintptr { panic("onnxruntime: built without the tag onnxruntime") }
