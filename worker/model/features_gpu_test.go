//go:build gpu

package model_test

import (
	"os"
	"testing"

	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
)

// Ranks that require a GPU train like one rank on the CPU, through a kill, a resize and a resume.
func TestPartitionedModelsOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("TMPDIR", t.TempDir()) // for GPUs that other tests don't share
	for _, fs := range []featureSet{
		"Split+LoRA", "Stages+ZeroBubble", "Stages+Interleaved", "ShardParameters+BatchNorm", "Divided",
		"Split+Stages+ShardParameters+Divided+Average+KeepBest+Recompute+SecondCopy+Muon",
	} {
		jobs := disturbedJobs(fs)
		for i := range jobs {
			jobs[i].driver = library
		}
		t.Run(string(fs), func(t *testing.T) { runAndCompare(t, jobs...) })
	}
}
