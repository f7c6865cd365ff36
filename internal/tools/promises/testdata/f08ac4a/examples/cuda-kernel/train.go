//go:build gpu && cgo && linux && amd64

// Command train fits a sine wave with a custom activation function, whose CUDA kernels it launches through
// gorgonia.org/cu:
//
//	scripts/cu go build -tags gpu -o bin/ ./examples/cuda-kernel
//	gorun -np 2 --device cuda bin/cuda-kernel
package main

import (
	"context"
	"flag"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var epochs = flag.Int("epochs", 40, "number of training epochs")

const samples = 512

func main() { worker.Main(train) }

// wave generates one sample of sin(3x), for x between −2 and 2.
func wave(sample int, inputs ...[]float32) error {
	x := 4*float32(sample)/samples - 2
	inputs[0][0], inputs[1][0] = x, sin(3*x)
	return nil
}

func train(ctx context.Context) error {
	m, err := model.Of(nn.Net{
		Input: nn.Shape{1}, Loss: nn.SquaredError{}, Seed: 1,
		Layer: nn.Sequential{nn.Linear{Out: 32}, snake{a: 1.5}, nn.Linear{Out: 1, Init: nn.Normal(0.02)}},
	})
	if err != nil {
		return err
	}
	state := &worker.State{Model: m, Optimizer: &optimizer.Adam{}, Rate: worker.Constant(0.01)}
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) (err error) {
		var loss float64
		for step := range s.Steps(worker.Sampler{Samples: samples, Batch: 64, Epochs: *epochs, Seed: 1}) {
			if loss, err = s.Train(step, wave); err != nil {
				return err
			}
		}
		s.Summary("loss %.5f on %s", loss, s.Device())
		return nil
	})
}
