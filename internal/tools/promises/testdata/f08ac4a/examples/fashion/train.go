// Command train trains LeNet to classify the 70,000 clothing images of Fashion-MNIST:
//
//	gorun -np 2 examples/fashion/train.go --epochs 5
//
// The images come from the Debian package dataset-fashion-mnist.
package main

import (
	"context"
	"flag"

	"github.com/gorun-ml/gorun/examples/fashion/clothes"
	"github.com/gorun-ml/gorun/examples/internal/pictures"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	epochs = flag.Int("epochs", 5, "number of training epochs")
	batch  = flag.Int("batch", 64, "global batch size, across all ranks")
	rate   = flag.Float64("rate", 0.02, "initial learning rate; decays linearly to zero")
	seed   = flag.Uint64("seed", 1, "random seed for the initial weights and the sample order")
	save   = export.Flag("save", "bundle `directory` to add the trained model to")
	files  clothes.Files
)

func main() {
	files.Flags("Fashion-MNIST")
	worker.Main(train)
}

// lenet is a modern variant of LeNet (LeCun et al. 1998): two convolutions and two fully connected layers.
var lenet = nn.Sequential{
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
}

func train(ctx context.Context) error {
	all, test, err := files.Load()
	if err != nil {
		return worker.BadInput(err)
	}
	net := nn.Net{Input: nn.Shape{1, 28, 28}, Layer: lenet, Loss: nn.CrossEntropy{OneHot: true}, Seed: *seed}
	model, err := model.Of(net)
	if err != nil {
		return worker.BadInput(err)
	}
	data, validation := all.Split(0.05, 1)
	sampler := worker.Sampler{Data: data, Batch: *batch, Epochs: *epochs, Seed: *seed}
	trained := export.Trained{Net: net, Samples: data, Digest: all.Digest, Preprocessing: pictures.Preprocessing(clothes.Names[:]...)}
	state := &worker.State{
		Model:       model,
		Notes:       export.Notes(trained),
		CheckOutput: export.Check(*save, trained),
		Optimizer:   &optimizer.SGD{Momentum: 0.9},
		Rate:        worker.Polynomial(sampler.Steps(), 1, worker.Constant(*rate)),
		Validation:  worker.Validation{Data: validation, Metrics: worker.Metrics{"val_accuracy": worker.Accuracy}, Maximize: "val_accuracy", KeepBest: true},
	}
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		if err := s.Fit(sampler); err != nil {
			return err
		}
		accuracy, err := s.Evaluate(test.Len(), test.Row, test.Right)
		if err != nil {
			return err
		}
		s.Report("accuracy", accuracy)
		s.Summary("test accuracy %.2f %%", 100*accuracy)
		if *save != "" {
			trained.Metrics = map[string]float64{"accuracy": accuracy}
			return export.FromSession(s, *save, trained)
		}
		return nil
	})
}
