// Command build prints the path of the driver for tests, which it compiles where that wasn't
// done: a program whose LD_LIBRARY_PATH has a link to it called libcuda.so.1 has a GPU.
// Its arguments are files of CUDA C with further kernels.
package main

import (
	"fmt"
	"os"

	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
)

func main() {
	path, err := cudatest.BuildWith("g++", os.Args[1:]...)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println(path)
}
