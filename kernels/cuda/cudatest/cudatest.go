// Package cudatest provides a fake CUDA driver for testing package cuda without a GPU. It is a shared library that
// implements the driver API and runs the real kernels, compiled for the CPU.
//
// The fake driver exposes the same mistakes as a real device. The host cannot access device memory, and allocations
// have guard regions that kernels cannot access either. Memory holds NaN until it is written. Streams run
// concurrently and with arbitrary delays. Graphs run in any order that their events allow, blocks run forward or
// backward, and warps may run ahead of each other. A context fails for good if the owner of IPC memory that it has
// opened dies.
//
// The UUIDs of the devices depend on TMPDIR, so a test that sets it has GPUs that no other test's ranks claim.
//
// The environment variable FAKE_CUDA configures the driver, for example "devices=2 memory=1000000 lose=70". The
// library's function fakeObey changes the settings later. They are:
//   - devices, memory: the number of devices and their size in bytes
//   - delay: the seed for random delays
//   - launch: the kernel launch that fails
//   - lose: the call from which the devices stop responding
//   - driver: the supported CUDA version
//   - mode: the compute mode
//   - init: the error with which the driver fails to start
//   - faulty, busy: bit masks of the devices that can't be opened, and of those that another program uses
//   - strangers, unmapped: processes cannot open each other's memory
//   - iommu: opening another process's memory yields the wrong memory
//   - dry: launches and copies are checked and counted but not executed, so device memory takes no host memory
package cudatest

import (
	"embed"
	"os/exec"
	"testing"
)

//go:embed driver
var files embed.FS

// Variable is the environment variable that makes tests run on a real GPU. Set it to the driver library, such as
// libcuda.so.1.
const Variable = "GORUN_CUDA_DRIVER"

// Library returns the path of the driver to test with: the one that Variable names, or else the fake driver, which
// it compiles if necessary. Without a compiler, it skips the test, or fails it in CI. Pass os.Getenv as
// environment.
func Library(t testing.TB, environment func(string) string) (path string, fake bool) {
	t.Helper()
	return LibraryWith(t, environment)
}

// LibraryWith is like Library, but the fake driver also includes the kernels of the given CUDA C files.
func LibraryWith(t testing.TB, environment func(string) string, own ...string) (path string, fake bool) {
	t.Helper()
	if real := environment(Variable); real != "" {
		return real, false
	}
	compiler, err := exec.LookPath("g++")
	if err != nil && environment("CI") == "true" {
		t.Fatalf("the fake CUDA driver needs a C++ compiler: apt-get install g++ (%v)", err)
	} else if err != nil {
		t.Skipf("needs a GPU (set %s=libcuda.so.1), or g++ to build the fake driver (%v)", Variable, err)
	}
	if path, err = BuildWith(compiler, own...); err != nil {
		t.Fatal(err)
	}
	return path, true
}
