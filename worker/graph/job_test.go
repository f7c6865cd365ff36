package graph_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/gorun-ml/gorun/internal/net/ports"
	"github.com/gorun-ml/gorun/internal/testutil/approx"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/nn"
	G "gorgonia.org/gorgonia"
)

// TestMain makes this program a rank where a test starts it as one.
func TestMain(m *testing.M) {
	if os.Getenv("RANK") == "" {
		os.Exit(m.Run())
	}
	worker.Main(func(ctx context.Context) error {
		losses, err := dropOut(ctx, 2)
		for _, l := range losses {
			fmt.Println(l)
		}
		return err
	})
}

// dropOut trains a network with a dropout on epochs that end in a step with one sample.
func dropOut(ctx context.Context, parts int) (losses []float64, err error) {
	model, err := graph.Of(nn.Net{
		Input: nn.Shape{8},
		Layer: nn.Sequential{nn.Linear{Out: 16}, nn.Dropout{P: 0.5}, nn.Linear{Out: 1}},
		Loss:  nn.SquaredError{},
	})
	if err != nil {
		return nil, err
	}
	state := &worker.State{Model: model, Optimizer: graph.Solver(G.NewVanillaSolver()), Rate: worker.Constant(0.01), Accumulate: parts}
	read := func(sample int, in ...[]float32) error {
		for i := range in[0] {
			in[0][i] = float32((sample*7+i*3)%11) / 11
		}
		in[1][0] = float32(sample % 3)
		return nil
	}
	return losses, worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 25, Batch: 12, Epochs: 2, Seed: 1}) {
			loss, err := s.Train(step, read)
			if err != nil {
				return err
			}
			losses = append(losses, loss)
		}
		return nil
	})
}

// TestDropoutWithoutSamples has ranks, and parts of steps, that get no sample. They draw for
// none, and the job loses what one rank does that takes each step whole.
func TestDropoutWithoutSamples(t *testing.T) {
	want, err := dropOut(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	free, err := ports.Free("127.0.0.1", 1)
	if err != nil {
		t.Fatal(err)
	}
	var ranks [3]*exec.Cmd
	var out [len(ranks)]bytes.Buffer
	for i := range ranks {
		ranks[i] = exec.CommandContext(t.Context(), os.Args[0])
		ranks[i].Env = append(os.Environ(), "RANK="+strconv.Itoa(i), "WORLD_SIZE="+strconv.Itoa(len(ranks)), "MASTER_ADDR=127.0.0.1", "MASTER_PORT="+strconv.Itoa(free[0]))
		ranks[i].Stdout, ranks[i].Stderr = &out[i], &out[i]
		if err := ranks[i].Start(); err != nil {
			t.Fatal(err)
		}
	}
	for i, rank := range ranks {
		if err := rank.Wait(); err != nil {
			t.Errorf("rank %d: %v", i, err)
		}
		lines := strings.Fields(out[i].String())
		if len(lines) != len(want) {
			t.Fatalf("rank %d says %q, want %d losses", i, out[i].String(), len(want))
		}
		for step, line := range lines {
			if got, err := strconv.ParseFloat(line, 64); err != nil || !approx.Equal(got, want[step], 1e-5) {
				t.Errorf("rank %d: loss of step %d is %s, alone it is %g", i, step, line, want[step])
			}
		}
	}
}
