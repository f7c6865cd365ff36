//go:build gpu

package pretrained

import (
	"os"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
)

// Frozen weights go to the GPU once. In bfloat16 the step stays on the processor.
func TestAdaptersOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	for _, half := range []bool{false, true} {
		got := map[string][]float32{}
		for _, on := range []string{"cpu", "cuda"} {
			t.Setenv("GORUN_DEVICE", on)
			f := opened(t, tiny("gpt2"))
			f.BFloat16 = half
			m := built(t, f.Net(nn.LoRA{Rank: 2, Alpha: 4}))
			trained(t, m, func(s *worker.Session) error {
				if (s.Device() != "cpu") != (on == "cuda" && !half) {
					t.Errorf("bfloat16 %v, asked for %s: trained on %s: %s", half, on, s.Device(), m.Notice())
				}
				return nil
			})
			got[on] = answers(t, m)
		}
		if d := approx.MaxRelDiff(got["cuda"], got["cpu"], 0); !(d < 1e-4) {
			t.Errorf("bfloat16 %v: the answers differ by %g", half, d)
		}
	}
}
