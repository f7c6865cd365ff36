//go:build gpu

package pretrained

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// Frozen weights go to the GPU once, in float32 or bfloat16.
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
				if (s.Device() != "cpu") != (on == "cuda") {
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

// withDropout returns a copy of a tiny model in which every dropout rate is 0.1.
func withDropout(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	fine(t, os.CopyFS(dir, os.DirFS(tiny(name))))
	path := filepath.Join(dir, "config.json")
	config, err := os.ReadFile(path)
	fine(t, err)
	rates := regexp.MustCompile(`(drop\w*": )[0-9.]+`)
	fine(t, os.WriteFile(path, rates.ReplaceAll(config, []byte("${1}0.1")), 0o600))
	return dir
}

func TestLanguageModelsTrainOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	for _, name := range []string{
		"gpt2", "llama", "llama2", "llama3", "mistral", "qwen2", "qwen3",
		"gpt2-classifier", "llama-classifier", "bert-classifier", "distilbert-classifier",
	} {
		for how, adapters := range map[string][]nn.LoRA{"full": nil, "lora": {{Rank: 2, Dropout: 0.1}}} {
			t.Run(name+" "+how, func(t *testing.T) {
				dir := withDropout(t, name)
				got := map[string][]float32{}
				for _, on := range []string{"cpu", "cuda"} {
					t.Setenv("GORUN_DEVICE", on)
					m := built(t, opened(t, dir).Net(adapters...))
					state := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.02)}
					fine(t, worker.Run(t.Context(), state, func(_ context.Context, s *worker.Session) error {
						err := s.Fit(worker.Sampler{Data: samples{}, Batch: 2, Epochs: 1})
						if (s.Device() == "cpu") != (on == "cpu") {
							t.Errorf("asked for %s, trained on %s: %s", on, s.Device(), m.Notice())
						}
						return err
					}))
					got[on] = answers(t, m)
				}
				if d := approx.MaxRelDiff(got["cuda"], got["cpu"], 0); !(d < 1e-4) {
					t.Errorf("the outputs differ from the CPU's by %g", d)
				}
			})
		}
	}
}
