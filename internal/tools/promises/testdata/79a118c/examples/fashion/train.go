// Command train teaches LeNet to tell clothes apart, by the 70,000 pictures of Fashion-MNIST:
//
//	gorun -np 2 examples/fashion/train.go --epochs 5
//
// Debian's package dataset-fashion-mnist has the pictures.
package main

import (
	"context"
	"flag"

	"github.com/gorun-ml/gorun/examples/fashion/clothes"
	"github.com/gorun-ml/gorun/examples/internal/pictures"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	epochs = flag.Int("epochs", 5, "passes over the training data")
	batch  = flag.Int("batch", 64, "samples a step, over all ranks")
	rate   = flag.Float64("rate", 0.02, "learning rate of the first step; it falls to zero")
	seed   = flag.Uint64("seed", 1, "of the first weights and of the samples' order")
	save   = export.Flag("save", "`folder` of a bundle to which the trained model is added")
	files  clothes.Files
)

func main() {
	files.Flags("Fashion-MNIST's")
	worker.Main(train)
}

// lenet is two convolutions and two layers of units (LeCun et al. 1998), in today's form.
func lenet() nn.Net {
	return nn.Net{
		Input: nn.Shape{1, 28, 28},
		Layer: nn.Sequential{
			nn.Name("conv1", nn.Conv2D{Out: 20, Kernel: 5}),
			nn.ReLU{},
			nn.MaxPool2D{Kernel: 2},
			nn.Name("conv2", nn.Conv2D{Out: 50, Kernel: 5}),
			nn.ReLU{},
			nn.MaxPool2D{Kernel: 2},
			nn.Flatten{},
			nn.Name("fc1", nn.Linear{Out: 500}),
			nn.ReLU{},
			nn.Name("fc2", nn.Linear{Out: clothes.Classes}),
		},
		Loss: nn.CrossEntropy{OneHot: true},
		Seed: *seed,
	}
}

func train(ctx context.Context) error {
	data, test, err := files.Load()
	if err != nil {
		return worker.BadInput(err)
	}
	net := lenet()
	model, err := graph.Of(net)
	if err != nil {
		return worker.BadInput(err)
	}
	sampler := worker.Sampler{Data: data, Batch: *batch, Epochs: *epochs, Seed: *seed}
	steps := float64(data.Len()) / float64(*batch) * float64(*epochs)
	trained := export.Trained{Net: net, Samples: data, Digest: data.Digest, Preprocessing: pictures.Preprocessing(clothes.Names[:]...)}
	state := &worker.State{
		Model:     model,
		Notes:     export.Notes(trained),
		Optimizer: &optimizer.SGD{Momentum: 0.9},
		Rate:      func(step, _ int) float64 { return *rate * max(0, 1-float64(step)/steps) },
	}
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		for step := range s.Steps(sampler) {
			if _, err := s.Train(step); err != nil {
				return err
			}
		}
		accuracy, err := s.Evaluate(test.Len(), test.Row, test.Right)
		if err != nil {
			return err
		}
		s.Summary("test accuracy %.2f %%", 100*accuracy)
		if *save != "" {
			trained.Metrics = map[string]float64{"accuracy": accuracy}
			return export.FromSession(s, *save, trained)
		}
		return nil
	})
}
