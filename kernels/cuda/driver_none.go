//go:build !(gpu && linux && amd64)

package cuda

import "errors"

// ptx is omitted from builds without GPU support.
const ptx = ""

// Supported reports whether this program was built with GPU support.
const Supported = false

// load always fails in builds without GPU support.
func load(string, []string, []uintptr) error {
	return errors.New("this program was built without support for GPUs: build it with -tags gpu, for linux/amd64")
}

// invoke panics, because no C function can be called in builds without GPU support.
func invoke(uintptr, ...uintptr) uintptr { panic("cuda: built without the tag gpu") }
