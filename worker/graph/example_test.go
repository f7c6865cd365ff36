package graph_test

import (
	"context"
	"fmt"
	"log"

	G "gorgonia.org/gorgonia"

	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

// This example defines a linear regression as a gorgonia graph and fits it to y = 2x + 1.
func ExampleNew() {
	// The function is called again for each batch size that a rank needs.
	m, err := graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		x, y := graph.Input(g, "x", rows, 1), graph.Input(g, "y", rows, 1)
		weight := graph.Param(g, "weight", graph.Zeros(), 1, 1)
		bias := graph.Param(g, "bias", graph.Zeros(), 1)
		prediction := G.Must(graph.Linear(x, weight, bias))
		return graph.Net{
			Inputs:  G.Nodes{x, y},
			Params:  G.Nodes{weight, bias},
			Losses:  G.Must(graph.SquaredError(prediction, y)),
			Outputs: prediction,
		}, nil
	})
	if err != nil {
		log.Fatal(err)
	}
	read := func(sample int, inputs ...[]float32) error {
		x := float32(sample)/32 - 1
		inputs[0][0], inputs[1][0] = x, 2*x+1
		return nil
	}

	state := &worker.State{Model: m, Optimizer: &optimizer.SGD{}, Rate: worker.Constant(0.5)}
	err = worker.Run(context.Background(), state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Samples: 64, Batch: 16, Epochs: 20}) {
			if _, err := s.Train(step, read); err != nil {
				return err
			}
		}
		return s.Err()
	})
	if err != nil {
		log.Fatal(err)
	}

	for _, p := range m.Params() {
		fmt.Printf("%s %.2f\n", p.Name, kernels.As[float32](p.Data))
	}
	// Output:
	// weight [2.00]
	// bias [1.00]
}
