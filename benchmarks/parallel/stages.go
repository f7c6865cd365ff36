package main

import (
	"context"
	"flag"
	"fmt"
	"runtime"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/topology"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// stagedWords is the vocabulary size. It is small so that the transformer blocks dominate and the stages can be
// balanced.
const stagedWords = 64

func stagedModel() (*model.Model, error) {
	return model.Of(nn.Net{Input: nn.Shape{64}, Loss: nn.CrossEntropy{}, Layer: nn.GPT{Vocabulary: stagedWords, Width: 128, Heads: 4, Blocks: 8}})
}

// measureIdle measures the pipeline bubble of 2 stages: the idle fraction of a step, excluding the optimizer.
func measureIdle(ctx context.Context, b *bench) ([][]string, error) {
	cases := [][2]string{{"1f1b", "2"}, {"1f1b", "4"}, {"1f1b", "8"}, {"gpipe", "4"}, {"interleaved", "4"}, {"zero-bubble", "4"}}
	rounds, steps := 5, "12" // the cases alternate, because a temporarily slow core makes the other one idle
	if b.quick {
		cases, rounds, steps = cases[:1], 1, "3"
	}
	idle, took := make([][]float64, len(cases)), make([][]float64, len(cases))
	for range rounds {
		for i, c := range cases {
			o, err := b.job(ctx, []string{"-np", "2"}, "-pipeline", c[0], "-micro", c[1], "-steps", steps)
			if err != nil {
				return nil, err
			}
			// The metrics are averaged over the stages.
			for _, s := range o.steps[len(o.steps)/4:] {
				idle[i] = append(idle[i], (s.WaitMS+s.CommMS)/(s.WaitMS+s.CommMS+s.ComputeMS))
			}
			ms, err := o.stepMS()
			if err != nil {
				return nil, err
			}
			took[i] = append(took[i], ms)
		}
	}
	rows := [][]string{row("schedule", "micro-batches", "step ms", "idle", "(p-1)/(m+p-1)")}
	for i, c := range cases {
		micro, _ := strconv.Atoi(c[1])
		rows = append(rows, row(c[0], micro, median(took[i]), median(idle[i]), 1/float64(micro+1)))
	}
	return rows, nil
}

// idleRank trains as one of 2 stages, with micro-batches of 4 rows.
func idleRank(ctx context.Context, args []string) error {
	state := &worker.State{Optimizer: &optimizer.SGD{}, Rate: worker.Constant(1e-4), Stages: 2}
	flags := flag.NewFlagSet("idle", flag.ContinueOnError)
	flags.TextVar(&state.Pipeline, "pipeline", topology.OneForwardOneBackward, "the schedule")
	flags.IntVar(&state.Accumulate, "micro", 4, "micro-batches")
	steps := flags.Int("steps", 16, "steps")
	err := flags.Parse(args)
	if err == nil {
		state.Model, err = stagedModel()
	}
	if err != nil {
		return err
	}
	read := func(sample int, inputs ...[]float32) error {
		for k, in := range inputs {
			for i := range in {
				in[i] = float32((sample + i + k) % stagedWords)
			}
		}
		return nil
	}
	batch := 4 * state.Accumulate
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: batch * *steps, Batch: batch, Epochs: 1}) {
			if _, err := s.Train(step, read); err != nil {
				return err
			}
		}
		return nil
	})
}

// measureRecompute measures the memory and the time of a backward pass over 16 rows, without and with activation
// checkpointing.
func measureRecompute(_ context.Context, b *bench) ([][]string, error) {
	rows, passes := [][]string{row("recompute", "planned MB", "pass ms")}, 9
	if b.quick {
		passes = 1
	}
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc) / 1e6
	}
	var models [2]*model.Model
	var planned [2]float64
	var times [2][]float64
	for i := range models {
		m, err := stagedModel()
		if err == nil && i == 1 {
			err = m.Recompute()
		}
		if err != nil {
			return nil, err
		}
		m.Params() // allocates the parameters
		before := heap()
		if err := m.Compile(16); err != nil {
			return nil, err
		}
		models[i], planned[i] = m, heap()-before
	}
	for range passes { // alternate, because the machine's speed drifts
		for i, m := range models {
			began := time.Now()
			if _, err := m.Backward(func(int, []float32) {}); err != nil {
				return nil, fmt.Errorf("backward pass: %w", err)
			}
			times[i] = append(times[i], 1000*time.Since(began).Seconds())
		}
	}
	for i := range models {
		rows = append(rows, row(i == 1, planned[i], median(times[i])))
	}
	return rows, nil
}
