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
		"ShardOptimizer+Sparse+KeepBest", "Split+Stages+ShardOptimizer+Average", allFeatures,
		"Split+Stages+ShardParameters+Divided+Average+KeepBest+Recompute+SecondCopy+Muon",
	} {
		jobs := disturbedJobs(fs)
		for i := range jobs {
			jobs[i].driver = library
		}
		t.Run(string(fs), func(t *testing.T) { runAndCompare(t, jobs...) })
	}
	for kill := killInForward; kill < killInForward+3; kill++ { // the survivor has the victim's state only as a backup
		runAndCompare(t, featureJob{features: "Stages+SecondCopy", ranks: 2, epochs: 2, kill: kill, driver: library})
	}
}
