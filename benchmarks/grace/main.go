// Command grace trains one large layer until it is stopped. scripts/e2e/grace measures how long it takes to shut down.
package main

import (
	"context"
	"flag"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var width = flag.Int("width", 9129, "inputs and outputs of the layer; with Adam's moments, the default makes 1 GB of state")

func main() { worker.Main(train) }

func row(sample int, inputs ...[]float32) error {
	for i := range inputs[0] {
		inputs[0][i] = float32((sample+i)%7) / 7
	}
	inputs[1][0] = float32(sample % *width)
	return nil
}

func train(ctx context.Context) error {
	m, err := model.Of(nn.Net{Input: nn.Shape{*width}, Layer: nn.Linear{Out: *width}, Loss: nn.CrossEntropy{}, Seed: 1})
	if err != nil {
		return worker.BadInput(err)
	}
	state := &worker.State{Model: m, Optimizer: &optimizer.Adam{}, Rate: worker.Constant(1e-4)}
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 1 << 16, Batch: 4, Epochs: 1, Seed: 1}) {
			if _, err := s.Train(step, row); err != nil {
				return err
			}
		}
		return nil
	})
}
