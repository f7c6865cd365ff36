// Command train teaches ResNet-18 the clothes of Fashion-MNIST, which move and are mirrored at
// random:
//
//	gorun -np 2 examples/resnet/train.go --epochs 1
//
// On a processor core a pass over the 60,000 pictures takes the better part of an hour; --samples
// trains with fewer. The batch norms' statistics are summed over the ranks beside the gradients.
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
	epochs  = flag.Int("epochs", 1, "passes over the training data")
	samples = flag.Int("samples", 60000, "pictures to train with, and at most to test with")
	batch   = flag.Int("batch", 64, "samples a step, over all ranks")
	rate    = flag.Float64("rate", 0.05, "learning rate of the first step; it falls to zero")
	seed    = flag.Uint64("seed", 1, "of the first weights, the samples' order and how they move")
	sync    = flag.Bool("sync-batch-norm", false, "normalise by the whole batch, not by each rank's share of it")
	save    = export.Flag("save", "`folder` of a bundle to which the trained model is added")
	files   clothes.Files
)

func main() {
	files.Flags("Fashion-MNIST's")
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
		Model:     model,
		Notes:     export.Notes(trained),
		Optimizer: &optimizer.SGD{Momentum: 0.9, WeightDecay: 5e-4},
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
