//go:build gpu

package main

import (
	"context"
	"fmt"
	"math"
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
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

// asRank names the variable by which gorun starts this program as a rank.
const asRank = "SPAM_TEST_RANK"

func TestMain(m *testing.M) {
	w, ok := ways[os.Getenv(lookingUp)]
	if !ok {
		w, ok = sent[os.Getenv(lookingUp)]
	}
	if ok {
		worker.Main(func(ctx context.Context) error {
			numbers, err := lookUp(ctx, w)
			for _, x := range numbers {
				fmt.Println(x)
			}
			return err
		})
	}
	if os.Getenv(asRank) != "" {
		main()
	}
	os.Exit(m.Run())
}

// Processors go on from a checkpoint of GPUs with the table and its moments, and the other way.
func TestCheckpointsOfGPUs(t *testing.T) {
	library, _ := cudatest.Library(t, os.Getenv)
	t.Setenv("GORUN_CUDA_DRIVER", library)
	t.Setenv(asRank, "1")
	gorun := filepath.Join(t.TempDir(), "gorun")
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-o", gorun, "../../launcher/gorun").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	mails := t.TempDir()
	draw := rand.New(rand.NewPCG(1, 2))
	for i, sub := range []string{"easy-ham-1", "easy-ham-2", "hard-ham-1", "spam-1", "spam-2"} {
		if err := os.Mkdir(filepath.Join(mails, sub), 0o700); err != nil {
			t.Fatal(err)
		}
		for k := range 12 {
			mail := "Subject: \n\n"
			for range 3 + draw.IntN(20) {
				mail += fmt.Sprintf("word%d ", draw.IntN(100)+i*20)
			}
			if err := os.WriteFile(filepath.Join(mails, sub, fmt.Sprint(k, ".txt")), []byte(mail), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	// trained is the state at the end of two epochs, the second of them on other processors.
	trained := func(first, second string) []checkpoint.Tensor {
		t.Helper()
		folder := t.TempDir()
		for i, on := range []string{first, second} {
			c := exec.CommandContext(t.Context(), gorun, "-np", "2", "--device", on, "--checkpoint", folder, "--resume",
				os.Args[0], "-mails", mails, "-buckets", "1000", "-words", "16", "-batch", "10", "-epochs", fmt.Sprint(1+i))
			c.Env = append(os.Environ(), "XDG_RUNTIME_DIR="+t.TempDir(), "TMPDIR="+t.TempDir())
			said, err := c.CombinedOutput()
			if err != nil {
				t.Fatalf("%v:\n%s", err, said)
			}
			onGPU, resumed := strings.Contains(string(said), "2 ranks share GPU 0"), strings.Contains(string(said), "5 steps done")
			if onGPU != (on == "cuda") || resumed != (i == 1) {
				t.Errorf("epoch %d on %s: gorun said\n%s", 1+i, on, said)
			}
		}
		archive, err := checkpoint.Open(folder, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer archive.Close()
		found, err := archive.Latest(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		return found.Tensors
	}
	want := trained("cpu", "cpu")
	for _, way := range [][2]string{{"cuda", "cpu"}, {"cpu", "cuda"}} {
		got := trained(way[0], way[1])
		if len(got) != len(want) || !slices.ContainsFunc(got, func(x checkpoint.Tensor) bool { return x.Name == "optimizer.second.0.weight" }) {
			t.Fatalf("%d tensors, want %d", len(got), len(want))
		}
		for i, x := range got {
			if x.Data.Type != kernels.Float32 {
				continue
			}
			w, largest := kernels.As[float32](want[i].Data), 0.0
			for _, v := range w {
				largest = max(largest, math.Abs(float64(v)))
			}
			for k, v := range kernels.As[float32](x.Data) {
				if !approx.Equal(v, w[k], 1e-4*largest) {
					t.Fatalf("%s, then %s: number %d of %s is %g, want %g", way[0], way[1], k, x.Name, v, w[k])
				}
			}
		}
	}
}
