// Command train trains a classifier that predicts one column of a CSV file from the other, numeric columns. It
// stops early when the validation loss stops improving:
//
//	gorun -np 2 examples/table/train.go --table examples/table/iris.csv --target species
//
// iris.csv contains the 150 flowers that Edgar Anderson measured and R. A. Fisher published in 1936.
package main

import (
	"cmp"
	"context"
	"flag"
	"slices"

	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/csv"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	file   = flag.String("table", data.Channel("train/iris.csv", "examples/table/iris.csv"), "CSV `file` with a header")
	target = flag.String("target", "species", "name of the label column")
	hidden = flag.Int("hidden", 32, "size of the hidden layer")
	rate   = flag.Float64("rate", 0.01, "initial learning rate")
	epochs = flag.Int("epochs", 200, "maximum number of training epochs")
	save   = export.Flag("save", "bundle `directory` to add the best model to")
)

func main() { worker.Main(train) }

// read returns the table's rows with standardized features, and the class names.
func read() (*data.Set, []string, error) {
	table, err := csv.Open(*file, csv.Options{})
	if err != nil {
		return nil, nil, err
	}
	y, noTarget := table.Classes(*target)
	x, err := table.Numbers(slices.DeleteFunc(slices.Clone(table.Names()), func(name string) bool { return name == *target })...)
	if err = cmp.Or(noTarget, err); err != nil {
		return nil, nil, err
	}
	means, deviations, err := data.Moments(x)
	if err != nil {
		return nil, nil, err
	}
	rows, err := data.New(data.Normalize(x, means, deviations), y)
	return rows, y.Names, err
}

func train(ctx context.Context) error {
	all, classes, err := read()
	if err != nil {
		return worker.BadInput(err)
	}
	layers := nn.Sequential{nn.Linear{Out: *hidden}, nn.ReLU{}, nn.Linear{Out: len(classes)}}
	net := nn.Net{Input: nn.Shape{all.Widths()[0]}, Layer: layers, Loss: nn.CrossEntropy{}, Seed: 1}
	m, err := model.Of(net)
	if err != nil {
		return worker.BadInput(err)
	}
	rows, validation := all.Split(0.2, 1)
	state := &worker.State{
		Model: m, Optimizer: &optimizer.AdamW{}, Rate: worker.Constant(*rate),
		Validation: worker.Validation{
			Data: validation, Metrics: worker.Metrics{"accuracy": worker.Accuracy},
			KeepBest: true, Patience: 10, Plateau: worker.Plateau{Patience: 5, Factor: 0.3},
		},
		CheckOutput: export.Check(*save, export.Trained{Net: net, Samples: rows}),
	}
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		if err := s.Fit(worker.Sampler{Data: rows, Batch: 16, Epochs: *epochs, Seed: 1}); err != nil {
			return err
		}
		s.Summary("validation accuracy %.1f %%", 100*s.Validated()["accuracy"])
		if *save == "" {
			return nil
		}
		return export.FromSession(s, *save, export.Trained{Net: net, Samples: rows, Metrics: s.Validated(), Preprocessing: &bundle.Preprocessing{Labels: classes}})
	})
}
