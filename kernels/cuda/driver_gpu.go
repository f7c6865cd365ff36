//go:build gpu && linux && amd64

package cuda

import (
	_ "embed"
	"fmt"

	"github.com/ebitengine/purego"
)

// ptx holds the kernels, compiled from src by the generate script.
//
//go:embed kernels.ptx
var ptx string

// Supported reports whether this program was built with GPU support.
const Supported = true

// load opens a library and looks up the named functions.
func load(library string, names []string, symbols []uintptr) error {
	handle, err := purego.Dlopen(library, purego.RTLD_NOW|purego.RTLD_GLOBAL)
	if err != nil {
		return err
	}
	for i, name := range names {
		if symbols[i], err = purego.Dlsym(handle, name); err != nil {
			return fmt.Errorf("%s has no %s: install a newer version", library, name)
		}
	}
	return nil
}

// invoke calls a C function.
//
//go:uintptrescapes
func invoke(symbol uintptr, arguments ...uintptr) uintptr {
	result, _, _ := purego.SyscallN(symbol, arguments...)
	return result
}
