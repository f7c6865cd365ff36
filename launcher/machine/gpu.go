package machine

import (
	"fmt"
	"os"
	"runtime"
	"strings"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// driverLibrary is the library that NVIDIA's driver installs.
const driverLibrary = "libcuda.so.1"

// HasDriver reports whether a program started with the environment environ would find NVIDIA's driver.
func HasDriver(environ []string) bool {
	return driverPath(environ) != "" || hasLibrary(environ, driverLibrary)
}

// driverPath returns the driver library that environ selects, or "" for the system's.
func driverPath(environ []string) (path string) {
	for _, kv := range environ {
		if value, ok := strings.CutPrefix(kv, "GORUN_CUDA_DRIVER="); ok {
			path = value
		}
	}
	return path
}

// describeDevice describes the device that ranks use with --device auto, and why.
func describeDevice(environ []string) string {
	gpus, err := cuda.Devices(driverPath(environ))
	switch {
	case err == nil && len(gpus) == 1:
		return gpus[0].String() + ", with --device auto"
	case err == nil:
		return fmt.Sprintf("%d GPUs with --device auto, the first: %v", len(gpus), gpus[0])
	case !HasDriver(environ):
		return "CPU: no NVIDIA driver found (" + driverLibrary + ")"
	case !cuda.Supported && runtime.GOOS == "linux" && runtime.GOARCH == "amd64":
		return "GPUs with --device auto, if the driver finds any: programs are built with GPU support, " +
			"but this gorun is not (make gpu) and can't query the driver"
	}
	return fmt.Sprintf("CPU: %v", err)
}

// gpuNotes returns possible obstacles to using a GPU, or to reducing gradients directly between GPUs.
func gpuNotes(environ []string) (notes []string) {
	gpus, _ := cuda.Devices(driverPath(environ)) // describeDevice reports the error
	for _, gpu := range gpus {
		if why := gpu.Restriction(); why != "" {
			notes = append(notes, why)
		}
	}
	if why := translatedGPUs(os.DirFS("/")); why != "" {
		notes = append(notes, why)
	}
	return notes
}
