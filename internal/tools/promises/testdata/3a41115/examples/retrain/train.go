// Command train teaches a perceptron the pictures that a server has kept, once they have labels:
//
//	gorun examples/retrain/train.go --data kept/digits/labelled --save models/digits
//
// The new version takes and answers what that of examples/mnist does, so that it can replace that one.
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
	folder  = flag.String("data", "", "`folder` of labelled rows, from gorun serve --keep-rows")
	classes = flag.String("classes", "0,1,2,3,4,5,6,7,8,9", "`names` of the classes, in the order of the served version")
	epochs  = flag.Int("epochs", 15, "passes over the rows")
	rate    = flag.Float64("rate", 0.003, "learning rate of the first step; it falls to zero")
	save    = export.Flag("save", "`folder` of a bundle to which the trained model is added")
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
		Rate: func(step, _ int) float64 { return *rate * max(0, 1-float64(step)/steps) },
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
		s.Summary("accuracy %.2f %% on %d rows that were held out", 100*accuracy, test.Len())
		if *save == "" {
			return nil
		}
		// The baseline is of rows that the model hasn't learnt, as those of its callers will be.
		return export.FromSession(s, *save, export.Trained{
			Net: net, Samples: test, Metrics: map[string]float64{"accuracy": accuracy},
			Preprocessing: &bundle.Preprocessing{Divide: white, Labels: names},
		})
	})
}

func load(names []string) (*data.Set, error) {
	if *folder == "" {
		return nil, errors.New("which rows? Add --data kept/MODEL/labelled")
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
