package main

import (
	"context"
	"runtime"
	"testing"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// The network of train, with its gradients clipped, on one rank without a launcher: a step
// allocates nothing once training is under way.
func TestSteadyStepAllocatesNothing(t *testing.T) {
	const warm, measured = 20, 40
	model, err := network("mlp", data.Image{Channels: 1, Height: 7, Width: 7})
	if err != nil {
		t.Fatal(err)
	}
	read := func(sample int, in ...[]float32) error {
		for i := range in[0] {
			in[0][i] = float32((sample*7+i*3)%11) / 11
		}
		in[1][sample%10] = 1
		return nil
	}
	state := &worker.State{Model: model, Optimizer: &optimizer.AdamW{Exclude: optimizer.Vectors}, Rate: worker.Constant(0.01), ClipNorm: 1}
	var before, after runtime.MemStats
	err = worker.Run(t.Context(), state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 1600, Batch: 16, Epochs: 1, Seed: 1}) {
			if _, err := s.Train(step, read); err != nil {
				return err
			}
			switch step.Number {
			case warm:
				runtime.ReadMemStats(&before)
			case warm + measured:
				runtime.ReadMemStats(&after)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	// As testing.AllocsPerRun counts: what the runtime does now and then is not the step's.
	if n := after.Mallocs - before.Mallocs; n/measured > 0 {
		t.Errorf("%d steps have allocated %d times, %d bytes", measured, n, after.TotalAlloc-before.TotalAlloc)
	}
}
