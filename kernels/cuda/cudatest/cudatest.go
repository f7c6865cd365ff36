// Package cudatest has a driver for package cuda where there is no GPU: a library with the
// driver's functions, which runs the very kernels that devices do, compiled for the processor.
//
// It does what devices do to careless programs. Device memory can't be touched by the host, and
// has borders that kernels can't touch either. It holds NaN until it is written. Streams run
// beside each other and as late as they like, graphs in any order that their events allow,
// blocks forwards or backwards, warps together or ahead of each other.
//
// The variable FAKE_CUDA has orders for it, such as "devices=2 memory=1000000 lose=70": how many
// devices there are, with how many bytes; the seed of random delays (delay); which launch of a
// kernel fails (launch); from which call on devices don't answer (lose); the version of
// CUDA that it knows (driver); the compute mode (mode); and whether processes can't open each other's memory
// (strangers, unmapped), or get other memory in its place (iommu). Its function fakeObey takes others later.
package cudatest

import (
	"embed"
	"os/exec"
	"testing"
)

//go:embed driver
var files embed.FS

// Variable names the library of a real driver, libcuda.so.1 for instance, for tests to run on
// a device.
const Variable = "GORUN_CUDA_DRIVER"

// Library is the path of the driver for tests: the one that the variable names, or the fake
// one, which is compiled where it hasn't been. Without a compiler the test is skipped, but not
// in CI. Environment is os.Getenv.
func Library(t testing.TB, environment func(string) string) (path string, fake bool) {
	t.Helper()
	return LibraryWith(t, environment)
}

// LibraryWith is Library for a fake driver that also runs the kernels in some files of CUDA C.
func LibraryWith(t testing.TB, environment func(string) string, own ...string) (path string, fake bool) {
	t.Helper()
	if real := environment(Variable); real != "" {
		return real, false
	}
	compiler, err := exec.LookPath("g++")
	if err != nil && environment("CI") == "true" {
		t.Fatalf("the driver for tests without a GPU needs a C++ compiler: apt-get install g++ (%v)", err)
	} else if err != nil {
		t.Skipf("needs a GPU, named by %s=libcuda.so.1, or g++ to do without (%v)", Variable, err)
	}
	if path, err = BuildWith(compiler, own...); err != nil {
		t.Fatal(err)
	}
	return path, true
}
