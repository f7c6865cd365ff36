// Command sweep trains a small network on part of Fashion-MNIST. compare.py runs hyperparameter searches over its
// flags.
package main

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"

	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/idx"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	folder   = flag.String("data", "", "`directory` with the IDX files images and labels")
	epochs   = flag.Int("epochs", 27, "number of training epochs")
	rate     = flag.Float64("lr", 0.01, "initial learning rate; decays to zero")
	momentum = flag.Float64("momentum", 0.9, "SGD momentum")
	decay    = flag.Float64("decay", 0, "weight decay")
	hidden   = flag.Int("hidden", 64, "size of the hidden layer")
)

func main() { worker.Main(train) }

func read() (*data.Set, error) {
	images, err := idx.Open(filepath.Join(*folder, "images"), "")
	if err != nil {
		return nil, err
	}
	labels, err := idx.Open(filepath.Join(*folder, "labels"), "")
	if err != nil {
		return nil, err
	}
	return data.New(data.Divide(images, 255), labels)
}

func train(ctx context.Context) error {
	all, err := read()
	if err != nil {
		return worker.BadInput(err)
	}
	layers := nn.Sequential{nn.Linear{Out: *hidden}, nn.ReLU{}, nn.Linear{Out: 10}}
	m, err := model.Of(nn.Net{Input: nn.Shape{all.Widths()[0]}, Layer: layers, Loss: nn.CrossEntropy{}, Seed: 1})
	if err != nil {
		return worker.BadInput(err)
	}
	rows, held := all.Split(0.2, 1)
	sampler := worker.Sampler{Data: rows, Batch: 64, Epochs: *epochs, Seed: 1}
	state := &worker.State{
		Model: m, Optimizer: &optimizer.SGD{Momentum: *momentum, WeightDecay: *decay},
		Rate: worker.Cosine(sampler.Steps(), worker.Constant(*rate)), Validation: worker.Validation{Data: held},
	}
	perEpoch := sampler.Steps() / *epochs
	return worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(sampler) {
			if _, err := s.Train(step); err != nil {
				return err
			}
			if s.StepsDone()%perEpoch == 0 {
				fmt.Println(s.Validated()["val_loss"]) // for Optuna
			}
		}
		return s.Err()
	})
}
