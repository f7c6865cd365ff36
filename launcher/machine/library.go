package machine

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
)

// hasLibrary reports whether a program started with the environment environ would find the shared library, in
// LD_LIBRARY_PATH or in the system's library cache.
func hasLibrary(environ []string, name string) bool {
	for _, kv := range environ {
		folders, ok := strings.CutPrefix(kv, "LD_LIBRARY_PATH=")
		for _, dir := range filepath.SplitList(folders) {
			if _, err := os.Stat(filepath.Join(dir, name)); ok && err == nil {
				return true
			}
		}
	}
	known, err := os.ReadFile("/etc/ld.so.cache") // the dynamic linker's cache
	return err == nil && bytes.Contains(known, []byte(name+"\x00"))
}

// describeEngines describes the inference engines that are available to gorun serve.
func describeEngines(environ []string) string {
	if hasLibrary(environ, "libonnxruntime.so.1") || hasLibrary(environ, "libonnxruntime.so") {
		return "gorun's own, or ONNX Runtime with --engine onnxruntime"
	}
	return "gorun's own; ONNX Runtime is not installed"
}
