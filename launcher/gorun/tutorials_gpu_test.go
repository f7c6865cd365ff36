//go:build gpu

package main

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
)

func TestReadmeProgramOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	readme := tutorials["readme"]
	output := runTutorial(t, offlineGo+readTutorial(t, readme.page, readme.from).files+`
go mod init example.org/line
go get github.com/gorun-ml/gorun@latest
sed -i s/1_000_000/64_000/ train.go # the test driver is slow
GORUN_CUDA_DRIVER=`+strconv.Quote(library)+` gorun -np 2 --require-gpu train.go
`)
	matchInOrder(t, "the output", output, []string{`training on GPU`, `epoch 3/3 .* loss 0\.12`, `line\.safetensors`})
	if strings.Contains(output, "copies the weights") {
		t.Errorf("the weights left the GPU:\n%s", output)
	}
}
