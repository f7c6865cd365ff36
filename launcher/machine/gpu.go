package machine

import (
	"fmt"
	"os"
	"runtime"

	"github.com/gorun-ml/gorun/kernels/cuda"
)

// driverLibrary is what NVIDIA's driver leaves on a machine.
const driverLibrary = "libcuda.so.1"

// HasDriver says whether programs that are started with these variables would find the driver.
func HasDriver(environ []string) bool { return hasLibrary(environ, driverLibrary) }

// computesOn says what ranks compute on with --device auto, and why.
func computesOn(environ []string) string {
	gpus, err := cuda.Devices("")
	switch {
	case err == nil && len(gpus) == 1:
		return gpus[0].String() + ", with --device auto"
	case err == nil:
		return fmt.Sprintf("%d GPUs with --device auto, the first: %v", len(gpus), gpus[0])
	case !HasDriver(environ):
		return "the processor: there is no NVIDIA driver, " + driverLibrary
	case !cuda.Supported && runtime.GOOS == "linux" && runtime.GOARCH == "amd64":
		return "GPUs with --device auto, if the driver has any: programs are built with support for them; this gorun has none itself (make gpu) and can't ask it"
	}
	return fmt.Sprintf("the processor: %v", err)
}

// gpuNotes say what may keep ranks from using a GPU, or GPUs from adding up gradients among themselves.
func gpuNotes() (notes []string) {
	gpus, _ := cuda.Devices("") // computesOn says why there are none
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
