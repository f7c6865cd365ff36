package optimizer_test

import (
	"context"
	"fmt"
	"log"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// This example fits y = 2x + 1 with Adam and a cosine schedule. The learning rate belongs to the worker.State, not
// to the optimizer.
func Example() {
	m, err := model.Of(nn.Net{Input: nn.Shape{1}, Layer: nn.Linear{Out: 1}, Loss: nn.SquaredError{}})
	if err != nil {
		log.Fatal(err)
	}
	read := func(sample int, inputs ...[]float32) error {
		x := float32(sample)/32 - 1
		inputs[0][0], inputs[1][0] = x, 2*x+1
		return nil
	}
	sampler := worker.Sampler{Samples: 64, Batch: 16, Epochs: 75}

	state := &worker.State{
		Model:     m,
		Optimizer: &optimizer.Adam{},
		Rate:      worker.Cosine(sampler.Steps(), worker.Constant(0.2)),
	}
	err = worker.Run(context.Background(), state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(sampler) {
			if _, err := s.Train(step, read); err != nil {
				return err
			}
		}
		return s.Err()
	})
	if err != nil {
		log.Fatal(err)
	}

	weight, bias := m.Params()[0], m.Params()[1]
	fmt.Printf("y = %.2fx + %.2f\n", kernels.As[float32](weight.Data)[0], kernels.As[float32](bias.Data)[0])
	// Output: y = 2.00x + 1.00
}
