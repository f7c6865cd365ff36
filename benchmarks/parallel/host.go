package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// hostMemory is the format of the log line in which a job reports its ranks' memory.
const hostMemory = "Pss: copy %g, shared %g, gradients %g, private %g"

// measureHost measures the memory of 4 ranks on one host, their step time, and the cost of killing one of them.
func measureHost(ctx context.Context, b *bench) ([][]string, error) {
	rows, steps := [][]string{row("ShareState", "one copy MB", "shared state MB", "private MB", "gradients MB", "step ms", "kill s", "last loss")}, "40"
	if b.quick {
		steps = "8"
	}
	for _, share := range []string{"false", "true"} {
		o, err := b.job(ctx, []string{"-np", "4", "--oversubscribe"}, "-share="+share, "-steps", steps)
		if err != nil {
			return nil, err
		}
		var one, shared, gradients, private float64
		line := o.output[max(bytes.Index(o.output, []byte("Pss: ")), 0):]
		if _, err := fmt.Sscanf(string(line), hostMemory, &one, &shared, &gradients, &private); err != nil {
			return nil, fmt.Errorf("the ranks' memory: %w: %s", err, o.output)
		}
		ms, err := o.stepMS()
		if err != nil {
			return nil, err
		}
		var kill float64
		for i, s := range o.steps[1:] {
			if before := o.steps[i]; s.Generation != before.Generation {
				kill += s.T - before.T - float64(s.Step-before.Step)*ms/1000
			}
		}
		rows = append(rows, row(share, one, shared, private, gradients, ms, kill, fmt.Sprint(o.steps[len(o.steps)-1].Loss)))
	}
	return rows, nil
}

// hostRank trains 8 million parameters with AdamW. Halfway through, one rank kills itself.
func hostRank(ctx context.Context, args []string) error {
	const width, batch = 1024, 16
	state := &worker.State{Optimizer: &optimizer.AdamW{}, Rate: worker.Constant(1e-4)}
	flags := flag.NewFlagSet("host", flag.ContinueOnError)
	flags.BoolVar(&state.ShareState, "share", false, "share one copy of the state among the ranks")
	steps := flags.Int("steps", 40, "number of steps")
	var layers nn.Sequential
	for range 8 {
		layers = append(layers, nn.Linear{Out: width}, nn.ReLU{})
	}
	err := flags.Parse(args)
	if err == nil {
		state.Model, err = model.Of(nn.Net{Input: nn.Shape{width}, Layer: layers, Loss: nn.SquaredError{}})
	}
	if err != nil {
		return err
	}
	read := func(sample int, inputs ...[]float32) error {
		for k, in := range inputs {
			for i := range in {
				in[i] = float32((sample+i+k)%7) / 7
			}
		}
		return nil
	}
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: batch * *steps, Batch: batch, Epochs: 1}) {
			if s.Generation() == 1 && s.Rank() == 3 && step.Number == *steps/2 {
				if self, err := os.FindProcess(os.Getpid()); err != nil || self.Kill() != nil {
					return fmt.Errorf("rank %d can't kill itself", s.Rank())
				}
			}
			if _, err := s.Train(step, read); err != nil {
				return err
			}
		}
		mb, err := proportionalSets()
		if err == nil {
			err = s.Comm().AllReduce(kernels.Of(mb[:]), kernels.Sum)
		}
		s.Log(hostMemory, 3*4*8*(width+1)*width/1e6, mb[0], mb[1], mb[2])
		return err
	})
}

// proportionalSets returns this process's PSS in megabytes, split into shared state, gradient and transport
// buffers, and private memory. Mapped files, such as the executable, are excluded.
func proportionalSets() (mb [3]float64, err error) {
	maps, err := os.ReadFile("/proc/self/smaps")
	kind := -1
	for line := range strings.Lines(string(maps)) {
		var kB float64
		switch first, _, _ := strings.Cut(line, " "); {
		case first == "Pss:" && kind >= 0:
			if _, err := fmt.Sscan(line[len(first):], &kB); err != nil {
				return mb, err
			}
			mb[kind] += kB * 1024 / 1e6
		case strings.HasSuffix(first, ":"):
		case strings.Contains(line, "/memfd:gorun-state"):
			kind = 0
		case strings.Contains(line, "/memfd:gorun"):
			kind = 1
		case strings.Contains(line, "/"):
			kind = -1
		default:
			kind = 2
		}
	}
	return mb, err
}
