// Command train fine-tunes DistilBERT to classify movie reviews as positive or negative:
//
//	examples/sentiment/reviews.sh
//	gorun -np 2 examples/sentiment/train.go --data reviews.tsv --save models/sentiment
//	gorun predict models/sentiment reviews.tsv --columns sentence --answers label -o judged.csv
//
// The first run downloads the model (270 MB). Any table with a text column and a label column works as input.
package main

import (
	"context"
	"flag"
	"fmt"

	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/csv"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/optimizer"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

var (
	name    = flag.String("model", "distilbert/distilbert-base-uncased", "model `directory`, or a model name on the Hugging Face Hub")
	path    = flag.String("data", "reviews.tsv", "CSV or TSV `file`, such as the output of examples/sentiment/reviews.sh")
	text    = flag.String("text", "sentence", "name of the text `column`")
	label   = flag.String("label", "label", "name of the label `column`")
	length  = flag.Int("length", 32, "maximum number of tokens per text")
	samples = flag.Int("samples", 1000, "maximum number of texts to train on; 0 means all")
	epochs  = flag.Int("epochs", 1, "number of training epochs")
	batch   = flag.Int("batch", 16, "global batch size, across all ranks")
	rate    = flag.Float64("rate", 1e-4, "peak learning rate")
	save    = export.Flag("save", "bundle `directory` to add the model to, for gorun serve and gorun predict")
	weights = flag.String("weights", "", "`directory` to save the model to, in Hugging Face Transformers format")
)

func main() { worker.Main(train) }

func train(ctx context.Context) error {
	texts, classes, err := read()
	if err != nil {
		return worker.BadInput(err)
	}
	file, err := pretrained.OpenContext(ctx, *name)
	if err != nil {
		return err
	}
	file.Length, file.Classes = *length, classes.Names
	net := file.Net()
	m, err := model.Of(net)
	if err != nil {
		return worker.BadInput(err)
	}
	if err := file.CheckFolder(*weights); err != nil {
		return err
	}
	set, err := encode(file, texts, classes)
	if err != nil {
		return worker.BadInput(err)
	}
	rest, test := set.Split(0.1, 1)
	sampler := worker.Sampler{Data: rest, Samples: min(*samples, rest.Len()), Batch: *batch, Epochs: *epochs, Seed: 1}
	state := &worker.State{Model: m, Optimizer: &optimizer.AdamW{}, Rate: worker.OneCycle(sampler.Steps(), worker.Constant(*rate)), ClipNorm: 1}
	state.CheckOutput = export.Check(*save, export.Trained{Net: net})
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		if err := s.Fit(sampler); err != nil {
			return err
		}
		accuracy, err := s.Evaluate(test.Len(), test.Row, test.Right)
		if err != nil {
			return err
		}
		s.Summary("test accuracy %.1f %% on %d texts", 100*accuracy, test.Len())
		if *weights != "" {
			err = file.Save(s, *weights)
		}
		if err != nil || *save == "" {
			return err
		}
		prepared, err := file.Preprocessing()
		if err != nil {
			return err
		}
		return export.FromSession(s, *save, export.Trained{Net: net, Preprocessing: prepared, Metrics: map[string]float64{"accuracy": accuracy}})
	})
}

// read returns the text column and the label column of the table.
func read() ([]string, *data.Classes, error) {
	table, err := csv.Open(*path, csv.Options{})
	if err != nil {
		return nil, nil, err
	}
	texts, err := table.Texts(*text)
	if err != nil {
		return nil, nil, err
	}
	classes, err := table.Classes(*label)
	if err == nil && 2*len(classes.Names) > len(texts) {
		err = fmt.Errorf("--label %s: its %d rows have %d classes; choose the column that holds the labels", *label, len(texts), len(classes.Names))
	}
	return texts, classes, err
}

// encode tokenizes the texts with the model's tokenizer and pairs them with their labels.
func encode(file *pretrained.File, texts []string, classes *data.Classes) (*data.Set, error) {
	tokenizer, err := file.Tokenizer()
	if err != nil {
		return nil, err
	}
	tokens, err := tokenizer.Padded(texts, *length, file.Family().Pad)
	if err != nil {
		return nil, err
	}
	return data.New(tokens, classes)
}
