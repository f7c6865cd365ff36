// Command build compiles the fake CUDA driver, unless it is cached, and prints its path. A program sees a GPU if
// its LD_LIBRARY_PATH contains a link to that file named libcuda.so.1. The arguments are CUDA C files with
// additional kernels.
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
