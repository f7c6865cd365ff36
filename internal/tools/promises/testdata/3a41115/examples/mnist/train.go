// Command train teaches a small network to read the handwritten digits of MNIST:
//
//	gorun -np 4 examples/mnist/train.go --epochs 3
//
// Every rank runs this program. The global batch stays the same however many ranks there
// are: each takes its share of the samples, gradients are summed over all of them, and
// every rank makes the same step.
package main

import (
	"context"
	"flag"
	"fmt"

	"github.com/gorun-ml/gorun/examples/mnist/digits"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	epochs = flag.Int("epochs", 3, "passes over the training data")
	batch  = flag.Int("batch", 64, "samples a step, over all ranks")
	rate   = flag.Float64("rate", 0.1, "learning rate of the first step; it falls to zero")
	kind   = flag.String("model", "mlp", "`mlp`, a perceptron, or cnn, two convolutions")
	hidden = flag.Int("hidden", 128, "units of the hidden layer")
	prune  = flag.Float64("prune", 0, "share of the weights that are 0 in the end, as 0.9")
	seed   = flag.Uint64("seed", 1, "of the first weights and of the samples' order")
	save   = export.Flag("save", "`folder` of a bundle to which the trained model is added")
	files  digits.Files
)

func main() {
	flag.StringVar(&files.TrainImages.Path, "train-images", "", "IDX `file`, may be packed (.gz); MNIST's own if not given")
	flag.StringVar(&files.TrainLabels.Path, "train-labels", "", "IDX `file`")
	flag.StringVar(&files.TestImages.Path, "test-images", "", "IDX `file`")
	flag.StringVar(&files.TestLabels.Path, "test-labels", "", "IDX `file`")
	worker.Main(run)
}

func run(ctx context.Context) error {
	train, test, err := files.Load()
	if err != nil {
		return worker.BadInput(err)
	}
	net, err := network(*kind, train.Shape)
	if err != nil {
		return worker.BadInput(err)
	}
	model, err := model.Of(net)
	if err != nil {
		return worker.BadInput(err)
	}
	sampler := worker.Sampler{Data: train, Batch: *batch, Epochs: *epochs, Seed: *seed}
	steps := float64(train.Len()) / float64(*batch) * float64(*epochs)
	trained := export.Trained{Net: net, Samples: train, Digest: train.Digest, Preprocessing: digits.Preprocessing()}
	var sgd worker.Optimizer = &optimizer.SGD{Momentum: 0.9}
	if *prune > 0 {
		sgd = &optimizer.Pruned{Optimizer: sgd, Share: *prune, Begin: int(steps / 5), End: int(steps * 3 / 5)}
	}
	state := &worker.State{
		Model:     model,
		Notes:     export.Notes(trained),
		Optimizer: sgd,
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

// network is a perceptron with one hidden layer, or two convolutions before the same.
func network(kind string, image data.Image) (nn.Net, error) {
	net := nn.Net{Input: nn.Shape{image.Height * image.Width}, Loss: nn.CrossEntropy{OneHot: true}, Seed: *seed}
	head := nn.Sequential{
		nn.Name("fc1", nn.Linear{Out: *hidden}),
		nn.ReLU{},
		nn.Name("fc2", nn.Linear{Out: digits.Classes}),
	}
	switch kind {
	case "mlp":
		net.Layer = head
	case "cnn":
		net.Input = nn.Shape{1, image.Height, image.Width}
		net.Layer = append(nn.Sequential{
			nn.Name("conv1", nn.Conv2D{Out: 16, Kernel: 5}),
			nn.ReLU{},
			nn.MaxPool2D{Kernel: 2},
			nn.Name("conv2", nn.Conv2D{Out: 32, Kernel: 5}),
			nn.ReLU{},
			nn.MaxPool2D{Kernel: 2},
			nn.Flatten{},
		}, head...)
	default:
		return nn.Net{}, fmt.Errorf("--model %s: want mlp or cnn", kind)
	}
	return net, nil
}
