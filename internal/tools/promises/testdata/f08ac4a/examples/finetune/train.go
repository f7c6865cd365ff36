// Command train demonstrates transfer learning. It trains a digit classifier on 1,000 MNIST images, starting from
// the convolutional layers that examples/fashion trained on Fashion-MNIST:
//
//	gorun -np 2 examples/fashion/train.go --epochs 1 --save out/fashion
//	gorun -np 2 examples/finetune/train.go --from out/fashion/1/model.safetensors
package main

import (
	"context"
	"errors"
	"flag"
	"strings"

	"github.com/gorun-ml/gorun/examples/mnist/digits"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	from    = flag.String("from", "out/fashion/1/model.safetensors", "weights `file` saved by examples/fashion")
	freeze  = flag.String("freeze", "conv1 conv2", "space-separated `layers` to freeze")
	samples = flag.Int("samples", 1000, "number of images to train on")
	epochs  = flag.Int("epochs", 10, "number of training epochs")
	rate    = flag.Float64("rate", 0.01, "peak learning rate")
	save    = export.Flag("save", "bundle `directory` to add the trained model to")
	files   digits.Files
)

var net = nn.Net{
	Input: nn.Shape{1, 28, 28},
	Layer: nn.Sequential{
		nn.Name("conv1", nn.Conv2D{Out: 20, Kernel: 5}),
		nn.ReLU{},
		nn.MaxPool2D{Kernel: 2},
		nn.Name("conv2", nn.Conv2D{Out: 50, Kernel: 5}),
		nn.ReLU{},
		nn.MaxPool2D{Kernel: 2},
		nn.Flatten{},
		nn.Name("head", nn.Linear{Out: digits.Classes}),
	},
	Loss: nn.CrossEntropy{OneHot: true},
}

func main() {
	files.Flags("MNIST")
	worker.Main(train)
}

func train(ctx context.Context) error {
	data, test, err := files.Load()
	if err != nil {
		return worker.BadInput(err)
	}
	m, err := model.Of(net)
	if err != nil {
		return err
	}
	if err := errors.Join(m.Load(*from, model.Part{Except: []string{"fc*", "head"}}), m.Freeze(strings.Fields(*freeze)...)); err != nil {
		return err
	}
	sampler := worker.Sampler{Data: data, Samples: *samples, Batch: 32, Epochs: *epochs, Seed: 1}
	state := &worker.State{
		Model:       m,
		Optimizer:   &optimizer.AdamW{},
		Rate:        worker.OneCycle(sampler.Steps(), worker.Constant(*rate)),
		Average:     0.95,
		Validation:  worker.Validation{Data: test, Metrics: worker.Metrics{"accuracy": worker.Accuracy}, Every: 100},
		CheckOutput: export.Check(*save, export.Trained{Net: net, Samples: data}),
	}
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		if err := s.Fit(sampler); err != nil {
			return err
		}
		s.Summary("test accuracy %.2f %%", 100*s.Validated()["accuracy"])
		if *save == "" {
			return nil
		}
		return export.FromSession(s, *save, export.Trained{Net: net, Samples: data, Metrics: s.Validated()})
	})
}
