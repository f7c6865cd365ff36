//go:build gpu && cgo && linux && amd64

package main

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/kernels/cuda/cudatest"
	"github.com/gorun-ml/gorun/worker/op/optest"
)

// asRank names the variable by which a job starts this program as its rank.
const asRank = "CUDA_KERNEL_TEST_RANK"

// otherPTX names the variable that has what a rank takes for its kernels.
const otherPTX = "CUDA_KERNEL_TEST_PTX"

func TestMain(m *testing.M) {
	if os.Getenv(asRank) != "" {
		ptx = cmp.Or(os.Getenv(otherPTX), ptx)
		main()
	}
	os.Exit(m.Run())
}

func TestPTXIsCurrent(t *testing.T) {
	source, err := os.ReadFile("snake.cu")
	if made, _, _ := strings.Cut(ptx, "\n"); err != nil || !strings.HasSuffix(made, fmt.Sprintf(" %x", sha256.Sum256(source))) {
		t.Errorf("snake.ptx is not of snake.cu as it is: run kernels/cuda/generate (%v)", err)
	}
}

func TestGradientIsTheSlope(t *testing.T) { optest.Check(t, snake{a: 1.5}, optest.Normal(1, 3, 5)) }

// Ranks that launch the kernels follow those on processors, also where one loses its GPU.
func TestKernelsTrain(t *testing.T) {
	library, fake := cudatest.LibraryWith(t, os.Getenv, "snake.cu")
	gorun := filepath.Join(t.TempDir(), "gorun")
	build := exec.Command("go", "build", "-buildvcs=false", "-o", gorun, "github.com/gorun-ml/gorun/launcher/gorun")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want, _ := job(t, gorun, "auto", "/nowhere/libcuda.so.1", "") // the program starts without a driver
	if len(want) != 80 || want[80] > want[1]/2 {
		t.Fatalf("%d steps on processors, from a loss of %v to %v", len(want), want[1], want[80])
	}
	follows := func(script string, says ...string) {
		t.Helper()
		got, said := job(t, gorun, "cuda", library, script)
		for step, loss := range want {
			if !approx.Equal(got[step], loss, 1e-4) {
				t.Fatalf("the loss of step %d is %v, want %v\n%s", step, got[step], loss, said)
			}
		}
		for _, text := range says {
			if !strings.Contains(said, text) {
				t.Errorf("gorun did not say %q:\n%s", text, said)
			}
		}
	}
	follows("", "on GPU 0")
	for _, wrong := range []string{"no PTX", "// PTX without kernels"} { // which no restart mends
		c := exec.CommandContext(t.Context(), gorun, "-np", "1", "--device", "cuda", os.Args[0])
		c.Env = append(os.Environ(), asRank+"=1", otherPTX+"="+wrong, cudatest.Variable+"="+library, "XDG_RUNTIME_DIR="+t.TempDir())
		if said, _ := c.CombinedOutput(); c.ProcessState.ExitCode() != 64 || !bytes.Contains(said, []byte("GPU kernel snake")) {
			t.Errorf("%s: status %d, want 64:\n%s", wrong, c.ProcessState.ExitCode(), said)
		}
	}
	if fake { // a real device can't be lost
		follows(`[ "$RANK" = 1 ] && mkdir "$0.lost" 2>/dev/null && export FAKE_CUDA=lose=600`, "on GPU 0", "is lost: ", "generation 2: ")
	}
}

// job returns the losses of two ranks by step, and what gorun has said. The ranks begin with a script.
func job(t *testing.T, gorun, device, library, script string) (map[int]float64, string) {
	t.Helper()
	dir := t.TempDir()
	rank, metrics := filepath.Join(dir, "rank"), filepath.Join(dir, "metrics.jsonl")
	if err := os.WriteFile(rank, fmt.Appendf(nil, "#!/bin/sh\n%s\nexec %q --epochs 10\n", script, os.Args[0]), 0o755); err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(t.Context(), gorun, "-np", "2", "--device", device, "--metrics", metrics, rank)
	c.Env = append(os.Environ(), asRank+"=1", cudatest.Variable+"="+library, "XDG_RUNTIME_DIR="+dir)
	said, err := c.CombinedOutput()
	lines, _ := os.ReadFile(metrics) // without it, steps are missing
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	losses := map[int]float64{}
	for line := range bytes.Lines(lines) {
		var m struct {
			Step int
			Loss float64
		}
		if err := json.Unmarshal(line, &m); err != nil {
			t.Fatal(err)
		}
		losses[m.Step] = m.Loss
	}
	return losses, string(said)
}
