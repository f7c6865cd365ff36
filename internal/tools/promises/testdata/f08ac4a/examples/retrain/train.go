// Command train retrains a perceptron on the images in a server's prediction log, after they have been labeled:
//
//	gorun examples/retrain/train.go --data kept/digits/labelled --save models/digits
//
// The new model version has the same inputs and outputs as the model from examples/mnist, so it can replace that
// model.
package main

import (
	"context"
	"errors"
	"flag"
	"strings"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/parquet"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	folder  = flag.String("data", "", "`directory` of labeled rows, logged by gorun serve --keep-rows")
	classes = flag.String("classes", "0,1,2,3,4,5,6,7,8,9", "comma-separated class `names`, in the same order as in the served version")
	epochs  = flag.Int("epochs", 15, "number of training epochs")
	rate    = flag.Float64("rate", 0.003, "initial learning rate; decays linearly to zero")
	save    = export.Flag("save", "bundle `directory` to add the trained model to")
)

const batch, white = 64, 255

func main() { worker.Main(run) }

func run(ctx context.Context) error {
	names := strings.Split(*classes, ",")
	rows, err := load(names)
	if err != nil {
		return worker.BadInput(err)
	}
	train, test := rows.Split(0.2, 1)
	net := nn.Net{
		Input: nn.Shape{rows.Widths()[0]}, Loss: nn.CrossEntropy{OneHot: true}, Seed: 1,
		Layer: nn.Sequential{nn.Name("fc1", nn.Linear{Out: 128}), nn.ReLU{}, nn.Name("fc2", nn.Linear{Out: len(names)})},
	}
	model, err := model.Of(net)
	if err != nil {
		return worker.BadInput(err)
	}
	steps := float64(train.Len()) / batch * float64(*epochs)
	state := &worker.State{
		Model: model, Optimizer: &optimizer.Adam{},
		Rate:        func(step, _ int) float64 { return *rate * max(0, 1-float64(step)/steps) },
		CheckOutput: export.Check(*save, export.Trained{Net: net}),
	}
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		for step := range s.Steps(worker.Sampler{Data: train, Batch: batch, Epochs: *epochs, Seed: 1}) {
			if _, err := s.Train(step); err != nil {
				return err
			}
		}
		accuracy, err := s.Evaluate(test.Len(), test.Row, test.Right)
		if err != nil {
			return err
		}
		s.Summary("accuracy %.2f %% on %d held-out rows", 100*accuracy, test.Len())
		if *save == "" {
			return nil
		}
		// Compute the drift baseline from held-out rows, because the model will not have seen production inputs
		// either.
		return export.FromSession(s, *save, export.Trained{
			Net: net, Samples: test, Metrics: map[string]float64{"accuracy": accuracy},
			Preprocessing: &bundle.Preprocessing{Divide: white, Labels: names},
		})
	})
}

func load(names []string) (*data.Set, error) {
	if *folder == "" {
		return nil, errors.New("--data is required, for example --data kept/MODEL/labelled")
	}
	table, err := parquet.Open(*folder)
	if err != nil {
		return nil, err
	}
	pixels, err := table.Numbers(export.Input)
	if err != nil {
		return nil, err
	}
	labels, err := table.Classes("label", names...)
	if err != nil {
		return nil, err
	}
	return data.New(data.Divide(pixels, white), data.OneHot(labels, len(names)))
}
