//go:build gpu

package main

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// onGPU has the ranks of the test's jobs find a driver, the one for tests where there is no
// GPU, and start as the script says.
func onGPU(t *testing.T, script string) {
	library, fake := cudatest.Library(t, os.Getenv)
	if !fake {
		t.Skip("a real device can't be lost")
	}
	if _, err := buildGorun(); err != nil { // before TMPDIR changes
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Symlink(library, filepath.Join(dir, "libcuda.so.1")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", dir) // for GPUs and a record of their faults that other tests don't share
	t.Setenv("LD_LIBRARY_PATH", dir)
	t.Setenv("GORUN_DEVICE", "cuda")
	began(t, script)
}

// began has the ranks of the test's jobs start as the script says, with more arguments.
func began(t *testing.T, script string, arguments ...string) {
	was := program
	t.Cleanup(func() { program = was })
	program = filepath.Join(t.TempDir(), "rank")
	text := fmt.Sprintf("#!/bin/sh\n%s\nexec %s \"$@\" %s\n", script, was, strings.Join(arguments, " "))
	if err := os.WriteFile(program, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// Two ranks train on a GPU as they do on processors, also where one of them loses it.
func TestRanksOnGPU(t *testing.T) {
	const batch, samples, steps = 32, 640, 20
	processors := runJob(t, 2, batch, samples, 1, nil)

	onGPU(t, "")
	whole := runJob(t, 2, batch, samples, 1, nil)
	whole.follows(t, processors, steps, 1e-5)
	whole.check(t, 2, batch, samples, 1)
	if !strings.Contains(whole.said, "2 ranks share GPU 0") || !strings.Contains(whole.said, "gradients are reduced on the GPUs") {
		t.Errorf("gorun did not say that ranks share a GPU, and add up there:\n%s", whole.said)
	}

	onGPU(t, `[ "$RANK" = 1 ] && mkdir "$0.lost" 2>/dev/null && export FAKE_CUDA=lose=600`)
	broken := runJob(t, 2, batch, samples, 1, nil)
	broken.follows(t, processors, steps, 1e-5)
	broken.check(t, 2, batch, samples, 1)
	if !strings.Contains(broken.said, "failed: GPU 0, Fake 0 is lost: ") || !strings.Contains(broken.said, "generation 2: ") {
		t.Errorf("gorun said nothing of the lost GPU:\n%s", broken.said)
	}
}

// Gradients go through the host where GPUs can't map each other's memory, or lose what they write there.
func TestGPUsThatMissEachOther(t *testing.T) {
	const batch, samples, steps = 32, 160, 5
	processors := runJob(t, 2, batch, samples, 1, nil)
	for order, want := range map[string]string{"iommu": "with the IOMMU on: run gorun doctor", "unmapped": "CUDA error 205"} {
		t.Run(order, func(t *testing.T) {
			onGPU(t, "export FAKE_CUDA="+order+"=1")
			j := runJob(t, 2, batch, samples, 1, nil)
			j.follows(t, processors, steps, 1e-5)
			if !strings.Contains(j.said, "gradients are reduced in host memory") || !strings.Contains(j.said, want) || strings.Contains(j.said, "lost") {
				t.Errorf("gorun did not say %q, or took a GPU for lost:\n%s", want, j.said)
			}
		})
	}
}

// A GPU that another process has for itself is not lost: auto takes the processor, and cuda ends the job.
func TestExclusiveGPU(t *testing.T) {
	onGPU(t, "export FAKE_CUDA=mode=3")
	gorun, err := buildGorun()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GORUN_DEVICE", "auto")
	if j := runJob(t, 1, 32, 64, 1, nil); !strings.Contains(j.said, "trains on the CPU: no GPU: GPU 0 is in compute mode EXCLUSIVE_PROCESS") {
		t.Errorf("with auto:\n%s", j.said)
	}
	t.Setenv("GORUN_DEVICE", "cuda")
	c := exec.CommandContext(t.Context(), gorun, jobArguments(t, 1, 32, 64, 1)...)
	c.Env = append(os.Environ(), recordTo+"="+t.TempDir(), "XDG_RUNTIME_DIR="+t.TempDir())
	said, _ := c.CombinedOutput() // the status tells
	if c.ProcessState.ExitCode() != 64 || !strings.Contains(string(said), "EXCLUSIVE_PROCESS") || strings.Contains(string(said), "restarting") {
		t.Errorf("with cuda, status %d:\n%s", c.ProcessState.ExitCode(), said)
	}
}

// ofTwoHosts has a script's ranks take themselves for those of two hosts, whose GPUs take their time.
const ofTwoHosts = `export GORUN_HOST=h$((RANK / 2)) FAKE_CUDA=delay=$((RANK + 1))`

// Ranks of two hosts train on GPUs as they do on processors, also where one of them is killed, and
// leave out a step whose gradients are not finite.
func TestHostsOfGPUs(t *testing.T) {
	const batch, samples, steps = 32, 640, 20
	began(t, "", "-clip", "0.5", "-infinite", "40")
	flags = []string{"--on-nan", "skip"}
	t.Cleanup(func() { flags = nil })
	processors := runJob(t, 4, batch, samples, 1, nil)

	onGPU(t, ofTwoHosts)
	killed := runJob(t, 4, batch, samples, 1, &fault{rank: 2, step: 5})
	killed.follows(t, processors, steps, 1e-5)
	killed.check(t, 4, batch, samples, 1)
	for _, want := range []string{"reduced on the GPUs of each host", "is skipped on all ranks: the gradient of ", "generation 2: "} {
		if !strings.Contains(killed.said, want) {
			t.Errorf("gorun did not say %q:\n%s", want, killed.said)
		}
	}
}

// So they do where buckets are small, and the ranks add up other numbers between them.
func TestMomentsOfHostsOnGPU(t *testing.T) {
	const batch, samples, steps = 32, 640, 20
	began(t, "", "-normalised", "-bucket", "64")
	processors := runJob(t, 4, batch, samples, 1, nil)
	onGPU(t, ofTwoHosts)
	whole := runJob(t, 4, batch, samples, 1, nil)
	whole.follows(t, processors, steps, 1e-4)
	whole.check(t, 4, batch, samples, 1)
	if !strings.Contains(whole.said, "reduced on the GPUs of each host") {
		t.Errorf("gradients went another way:\n%s", whole.said)
	}
}

// Ranks that share what the optimizer keeps update parameters on processors, also where a GPU computes
// the gradients, and a rank is killed.
func TestShardedOnGPU(t *testing.T) {
	const batch, samples, steps = 30, 450, 15
	began(t, "", "-sharded")
	processors := runJob(t, 5, batch, samples, 1, nil)
	onGPU(t, "")
	killed := runJob(t, 5, batch, samples, 1, &fault{rank: 1, step: 5})
	killed.follows(t, processors, steps, 1e-5)
	killed.check(t, 5, batch, samples, 1)
	if !strings.Contains(killed.said, "generation 2: ") {
		t.Errorf("no rank was killed:\n%s", killed.said)
	}
}

// One rank orthogonalizes the hidden matrix. The others need its result, on a GPU or on the CPU.
func TestMuonOnGPUsSurvivesAKill(t *testing.T) {
	const batch, samples, steps = 48, 384, 8
	began(t, "", "-muon", "-hidden", "8")
	onCPU := runJob(t, 3, batch, samples, 1, nil)
	for name, script := range map[string]string{"all ranks": "", "some ranks": `export GORUN_DEVICE=auto; [ "$RANK" = 1 ] && export FAKE_CUDA=init=100`} {
		t.Run(name, func(t *testing.T) {
			onGPU(t, script)
			killed := runJob(t, 3, batch, samples, 1, &fault{rank: 0, step: 4})
			killed.follows(t, onCPU, steps, 1e-4)
			killed.check(t, 3, batch, samples, 1)
			if !strings.Contains(killed.said, "generation 2: ") || strings.Contains(killed.said, "cannot run on the GPU") {
				t.Errorf("want a second generation, and the optimizer on the GPU:\n%s", killed.said)
			}
		})
	}
}

func TestSplitSurvivesALostGPU(t *testing.T) {
	const batch, samples, steps = 16, 160, 10
	began(t, "", "-split", "2")
	onCPU := runJob(t, 2, batch, samples, 1, nil)
	onGPU(t, `[ "$RANK" = 1 ] && mkdir "$0.lost" 2>/dev/null && export FAKE_CUDA=lose=300`)
	withFlags(t, "--require-gpu")
	j := runJob(t, 4, batch, samples, 1, nil)
	j.follows(t, onCPU, steps, 1e-5)
	if !strings.Contains(j.said, "CUDA error 999") || j.applied[0] != 1 || j.applied[steps-1] == 1 {
		t.Errorf("want a GPU that is lost between the first and the last step:\n%s", j.said)
	}
}

// Steps in parts, and gradients in 16 bits, are what they are on processors, also where a rank
// is killed.
func TestPartsAndWireOnGPU(t *testing.T) {
	const batch, samples, steps = 32, 640, 20
	began(t, "", "-parts", "2", "-wire", "float16")
	processors := runJob(t, 2, batch, samples, 1, nil)
	onGPU(t, "")
	killed := runJob(t, 2, batch, samples, 1, &fault{rank: 1, step: 5})
	killed.follows(t, processors, steps, 1e-3)
	killed.check(t, 2, batch, samples, 1)
}

// A checkpoint has what lives on GPUs, and processors go on from there, and the other way.
func TestCheckpointsOfGPUs(t *testing.T) {
	const batch, samples, steps = 32, 640, 20
	undisturbed := runJob(t, 2, batch, samples, 2, nil)
	t.Cleanup(func() { flags = nil })
	for _, first := range []string{"cuda", "cpu"} {
		t.Run(first, func(t *testing.T) {
			onGPU(t, `[ "$RANK" = 1 ] && export FAKE_CUDA=strangers=1`) // gradients take the way through the host
			flags = []string{"--checkpoint", t.TempDir(), "--device", first}
			begun := runJob(t, 2, batch, samples, 1, nil)
			flags = append(flags, "--resume", "--device", map[string]string{"cuda": "cpu", "cpu": "cuda"}[first])
			all := runJob(t, 2, batch, samples, 2, nil)
			if len(all.losses) != steps {
				t.Fatalf("%d steps were done after the checkpoint, want %d:\n%s", len(all.losses), steps, all.said)
			}
			maps.Copy(all.losses, begun.losses)
			all.follows(t, undisturbed, 2*steps, 1e-5)
			if !strings.Contains(begun.said+all.said, "not all GPUs have peer access: those of other ranks") {
				t.Errorf("gorun did not say why gradients go through the host:\n%s%s", begun.said, all.said)
			}
		})
	}
}

// What training leaves in the host's memory is the same wherever it took place.
func TestOptimizersOnGPU(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	for name, start := range map[string]func() worker.Optimizer{
		"SGD":     func() worker.Optimizer { return &optimizer.SGD{Momentum: 0.9, Nesterov: true, WeightDecay: 0.01} },
		"AdamW":   func() worker.Optimizer { return &optimizer.AdamW{} },
		"LAMB":    func() worker.Optimizer { return &optimizer.LAMB{WeightDecay: 0.01, Exclude: optimizer.Vectors} },
		"LARS":    func() worker.Optimizer { return &optimizer.LARS{WeightDecay: 0.01, Exclude: optimizer.Vectors} },
		"Muon":    func() worker.Optimizer { return &optimizer.Muon{} },
		"RMSProp": func() worker.Optimizer { return &optimizer.RMSProp{} },
		"another": func() worker.Optimizer { return still{&optimizer.SGD{}} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("GORUN_DEVICE", "cpu")
			want := trained(t, start(), "cpu")
			t.Setenv("GORUN_DEVICE", "cuda")
			for i, x := range trained(t, start(), "GPU 0") {
				if !approx.Close(x, want[i], 2e-4) {
					t.Fatalf("number %d of %d is %g, want %g", i, len(want), x, want[i])
				}
			}
		})
	}
}

// still is an optimizer that knows nothing of GPUs.
type still struct{ worker.Optimizer }

// trained is the parameters and statistics of a small network after some steps, and what it
// says then.
func trained(t *testing.T, o worker.Optimizer, on string) (numbers []float32) {
	t.Helper()
	model, err := model.Of(nn.Net{Input: nn.Shape{1, 6, 6}, Loss: nn.CrossEntropy{}, Seed: 2, Layer: nn.Sequential{
		nn.Conv2D{Out: 3, Kernel: 3, NoBias: true}, nn.BatchNorm2D{}, nn.ReLU{}, nn.MaxPool2D{Kernel: 2}, nn.Flatten{}, nn.Linear{Out: 4},
	}})
	if err != nil {
		t.Fatal(err)
	}
	row := func(sample int, inputs ...[]float32) error {
		draw := rand.New(rand.NewPCG(uint64(sample), 1))
		for i := range inputs[0] {
			inputs[0][i] = float32(draw.NormFloat64()) + float32(sample%4)
		}
		inputs[1][0] = float32(sample % 4)
		return nil
	}
	state := &worker.State{Model: model, Optimizer: o, Rate: worker.Constant(0.01), ClipNorm: 1}
	err = worker.Run(t.Context(), state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 40, Batch: 8, Epochs: 2, Seed: 1}) {
			if _, err := s.Train(step, row); err != nil {
				return err
			}
		}
		if !strings.HasPrefix(s.Device(), on) {
			t.Errorf("it was computed on %s, not on %s", s.Device(), on)
		}
		for _, p := range slices.Concat(model.Params(), model.Buffers()) {
			numbers = append(numbers, kernels.As[float32](p.Data)...)
		}
		mean, err := s.Evaluate(40, row, func(_ int, output []float32) float64 { return float64(output[0]) })
		numbers = append(numbers, float32(mean))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return numbers
}
