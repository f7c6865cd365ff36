package machine

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDriverInLibraryPath(t *testing.T) {
	dir := t.TempDir()
	environ := []string{"HOME=/root", "LD_LIBRARY_PATH=/nowhere:" + dir}
	if HasDriver(nil) {
		t.Skip("this machine has a driver")
	}
	if !HasDriver([]string{"GORUN_CUDA_DRIVER=/opt/libcuda.so"}) {
		t.Error("GORUN_CUDA_DRIVER is ignored")
	}
	if HasDriver(environ) {
		t.Error("a driver was found in an empty folder")
	}
	if err := os.WriteFile(filepath.Join(dir, driverLibrary), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if !HasDriver(environ) {
		t.Errorf("%s in LD_LIBRARY_PATH was not found", driverLibrary)
	}
}
