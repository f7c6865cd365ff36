//go:build gpu

package dist

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
)

func TestMachineOnGPU(t *testing.T) {
	library, fake := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	t.Setenv("TMPDIR", t.TempDir()) // for GPUs that other tests don't share
	run := buildRunner(t)
	parse := func(line string) (weights []float64) {
		if err := json.Unmarshal([]byte(strings.ReplaceAll(strings.TrimPrefix(line, "weights "), " ", ",")), &weights); err != nil {
			t.Fatal(err)
		}
		return weights
	}
	onGPU := run("compiled", "-np 3 --transport tcp --device cuda", 0, "the graph runs on GPU 0")
	checkClose(t, parse(onGPU), parse(run("compiled", "-np 3", 0, "weights [")), 1e-4)
	run("compiled, kill", "-np 3 --transport tcp --device cuda", 0, onGPU)
	run("compiled", "-np 2 --spares 1 --device cuda:0 --require-gpu", 0, "2 ranks share GPU 0")
	run("other graph", "-np 2 --require-gpu", 64, "computes its gradients on the CPU")
	run("two graphs", "-np 2 --require-gpu", 64, "computes its gradients on the CPU")
	run("other graph", "-np 2 --device auto", 0, "CPU fallback: this program computes its gradients on the CPU")
	run("compiled", "-np 1 --device cuda:99", 64, "there is no GPU 99")
	if fake {
		for _, size := range []string{"50000000", "120000000"} { // too little to load the graph, and to run it
			t.Setenv("FAKE_CUDA", "memory="+size)
			run("large graph", "-np 1 --require-gpu", 1, "use a smaller batch")
		}
	}
}
