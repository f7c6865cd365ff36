//go:build gpu

package model_test

import (
	"os"
	"testing"

	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
)

func TestIgnoredTargetsOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	t.Setenv("GORUN_DEVICE", "cuda")
	if on := readTorchRun(t, "tokens").repeat(t, tokenClassifier(), 0, worker.State{Accumulate: 2}, false); on == "cpu" {
		t.Error("the model was trained on the CPU")
	}
}
