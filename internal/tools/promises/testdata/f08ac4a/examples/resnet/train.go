// Command train trains ResNet-18 on Fashion-MNIST, augmented with random crops and horizontal flips:
//
//	gorun -np 2 examples/resnet/train.go --epochs 1
//
// On one CPU core, an epoch over the 60,000 images takes most of an hour. Use --samples to train on fewer. The
// batch norm statistics are summed across ranks along with the gradients.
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
	epochs  = flag.Int("epochs", 1, "number of training epochs")
	samples = flag.Int("samples", 60000, "maximum number of training images, and of test images")
	batch   = flag.Int("batch", 64, "global batch size, across all ranks")
	rate    = flag.Float64("rate", 0.05, "initial learning rate; decays linearly to zero")
	seed    = flag.Uint64("seed", 1, "random seed for the initial weights, the sample order and data augmentation")
	sync    = flag.Bool("sync-batch-norm", false, "compute batch norm statistics over the global batch instead of per rank")
	save    = export.Flag("save", "bundle `directory` to add the trained model to")
	files   clothes.Files
)

func main() {
	files.Flags("Fashion-MNIST")
	worker.Main(train)
}

func train(ctx context.Context) error {
	all, others, err := files.Load()
	if err != nil {
		return worker.BadInput(err)
	}
	test := others.Slice(0, min(*samples, others.Len()))
	data := all.Slice(0, min(*samples, all.Len())).Map(*seed, all.Shape.Crop(0, 2)).Map(*seed, all.Shape.Flip(0))
	net := nn.Net{
		Input: nn.Shape{1, 28, 28},
		Layer: nn.ResNet18(clothes.Classes),
		Loss:  nn.CrossEntropy{OneHot: true},
		Seed:  *seed,

		SyncBatchNorm: *sync,
	}
	model, err := model.Of(net)
	if err != nil {
		return worker.BadInput(err)
	}
	sampler := worker.Sampler{Data: data, Batch: *batch, Epochs: *epochs, Seed: *seed}
	steps := float64(data.Len()) / float64(*batch) * float64(*epochs)
	trained := export.Trained{Net: net, Samples: data, Digest: all.Digest, Preprocessing: pictures.Preprocessing(clothes.Names[:]...)}
	state := &worker.State{
		Model:       model,
		Notes:       export.Notes(trained),
		CheckOutput: export.Check(*save, trained),
		Optimizer:   &optimizer.SGD{Momentum: 0.9, WeightDecay: 5e-4},
		Rate:        func(step, _ int) float64 { return *rate * max(0, 1-float64(step)/steps) },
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
