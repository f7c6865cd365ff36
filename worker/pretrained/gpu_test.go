//go:build gpu

package pretrained

import (
	"context"
	"os"
	"runtime/debug"
	"testing"

	"github.com/ebitengine/purego"

	"github.com/gorun-ml/gorun/internal/compute/family"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// dryGPU requires an 80 GB GPU whose driver checks launches and copies without executing them. The result reads one
// of the driver's counters.
func dryGPU(t *testing.T) (counter func(name string) int) {
	library, fake := cudatest.Library(t, os.Getenv)
	if !fake {
		t.Skip("needs the fake driver's counters")
	}
	t.Setenv("FAKE_CUDA", "dry=1 memory=80000000000")
	t.Setenv("GORUN_CUDA_DRIVER", library)
	t.Setenv("GORUN_REQUIRE_GPU", "true")
	t.Setenv("TMPDIR", t.TempDir())
	handle, err := purego.Dlopen(library, purego.RTLD_NOW)
	fine(t, err)
	return func(name string) int {
		var read func() int32
		purego.RegisterLibFunc(&read, handle, name)
		return int(read())
	}
}

// traceSteps checks that the steps of a network upload only their inputs and download only their loss and batch
// statistics. The first step launches the kernels, the second captures them, and the third replays them.
func traceSteps(t *testing.T, net nn.Net, o worker.Optimizer, batch int) {
	t.Cleanup(debug.FreeOSMemory)
	counter, m, steps := dryGPU(t), built(t, net), 0
	state := &worker.State{Model: m, Optimizer: o, Rate: worker.Constant(1e-4), BFloat16: true, ClipNorm: 1}
	fine(t, worker.Run(t.Context(), state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 3 * batch, Batch: batch, Epochs: 1}) {
			if _, err := s.Train(step, samples{}.Row); err != nil {
				return err
			}
			up, down := counter("fakeUploaded"), counter("fakeDownloaded")
			if steps++; steps == 1 { // the weights are uploaded once
				continue
			}
			inputs, results := bytesOf(m.Inputs()), 4*(batch+len(m.Observed()))
			t.Logf("step %d: %d B up for %d B of inputs, %d B down, %d MB on the GPU", steps, up, inputs, down, counter("fakeMegabytes"))
			const keysAndConstants, norms = 32 << 10, 1 << 10
			positionIDs := 4 * batch * net.Input[0]
			if most := inputs + positionIDs + bytesOf(m.Buffers()) + keysAndConstants; up < inputs || up > most {
				t.Errorf("step %d uploaded %d bytes, want %d to %d", steps, up, inputs, most)
			}
			if down == 0 || down > results+norms {
				t.Errorf("step %d downloaded %d bytes, want 1 to %d", steps, down, results+norms)
			}
		}
		return s.Err()
	}))
	if steps != 3 {
		t.Errorf("%d steps, want 3", steps)
	}
}

func bytesOf(tensors []worker.Tensor) (n int) {
	for _, t := range tensors {
		n += len(t.Data.Bytes)
	}
	return n
}

// zeroWeights are pretrained weights whose pages are never written. Frozen matrices are bfloat16.
type zeroWeights map[string]nn.Shape

func (w zeroWeights) Shapes() map[string]nn.Shape { return w }
func (zeroWeights) Read(string, []float32)        {}
func (zeroWeights) Digest() (string, error)       { return "zero", nil }

func (w zeroWeights) Share(name string) ([]float32, bool, error) {
	if shape := w[name]; len(shape) == 2 {
		return make([]float32, shape.Size()/2), true, nil
	}
	return make([]float32, w[name].Size()), false, nil
}

func TestFullSizeStepsStayOnGPU(t *testing.T) {
	const (
		gpt2  = `{"model_type": "gpt2", "vocab_size": 50257, "n_embd": 768, "n_head": 12, "n_layer": 12, "n_positions": 1024}`
		llama = `{"model_type": "llama", "vocab_size": 128256, "hidden_size": 2048, "intermediate_size": 8192, "num_hidden_layers": 16,
			"num_attention_heads": 32, "num_key_value_heads": 8, "max_position_embeddings": 131072, "tie_word_embeddings": true}`
		resnet = `{"model_type": "resnet", "depths": [3, 4, 6, 3], "hidden_sizes": [256, 512, 1024, 2048], "layer_type": "bottleneck"}`
		bert   = `{"model_type": "bert", "vocab_size": 30522, "hidden_size": 768, "intermediate_size": 3072, "num_hidden_layers": 12,
			"num_attention_heads": 12, "max_position_embeddings": 512}`
	)
	for _, c := range []struct {
		name, config    string
		millions, batch int // of weights, and of samples
		task            family.Task
		optimizer       worker.Optimizer
		adapters        []nn.LoRA
	}{
		{"Llama 1B", llama, 1235, 4, family.Task{Length: 2048}, &optimizer.AdamW{}, []nn.LoRA{{Rank: 8}}},
		{"GPT-2", gpt2, 124, 16, family.Task{Length: 1024}, &optimizer.Muon{}, nil},
		{"ResNet-50", resnet, 25, 256, family.Task{Classes: family.Numbered(1000)}, &optimizer.SGD{Momentum: 0.9}, nil},
		{"BERT-base", bert, 109, 32, family.Task{Length: 512, Classes: family.Numbered(2)}, &optimizer.AdamW{}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			f, err := family.Read([]byte(c.config))
			fine(t, err)
			d, err := f.Describe(c.task)
			fine(t, err)
			net := nn.Net{Input: d.Input, Layer: d.Layer, Loss: d.Loss}
			all, _, err := net.Weights()
			fine(t, err)
			weights, total := zeroWeights{}, 0
			for _, w := range all {
				weights[w.Name] = w.Shape
				total += w.Shape.Size()
			}
			if total/1e6 != c.millions {
				t.Fatalf("%d weights, want %d million", total, c.millions)
			}
			net.Base, net.Adapters = &nn.Base{Weights: weights, Head: d.Head}, c.adapters
			traceSteps(t, net, c.optimizer, c.batch)
		})
	}
}

func TestRealModelsStayOnGPU(t *testing.T) {
	if os.Getenv("GORUN_TEST_HUB") != "1" {
		t.Skip("needs the hub: set GORUN_TEST_HUB=1")
	}
	for _, name := range []string{
		"distilbert/distilgpt2", "HuggingFaceTB/SmolLM2-135M-Instruct", "distilbert/distilbert-base-uncased-finetuned-sst-2-english",
	} {
		for how, adapters := range map[string][]nn.LoRA{"full": nil, "LoRA": {{Rank: 8}}} {
			t.Run(name+" "+how, func(t *testing.T) {
				f := opened(t, name)
				f.Length = 512
				traceSteps(t, f.Net(adapters...), &optimizer.AdamW{}, 8)
			})
		}
	}
}
