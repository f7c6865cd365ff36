// Command train trains a small gorgonia graph to classify the handwritten digits of MNIST:
//
//	gorun -np 4 examples/mnist/train.go --epochs 3
//
// Every rank runs this program. The global batch size does not depend on the number of ranks. Each rank processes
// its share of the batch, the gradients are summed across ranks, and every rank applies the same update.
package main

import (
	"context"
	"flag"
	"fmt"

	"github.com/gorun-ml/gorun/examples/mnist/digits"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/graph"
	"github.com/gorun-ml/gorun/worker/op"
	"github.com/gorun-ml/gorun/worker/optimizer"
	G "gorgonia.org/gorgonia"
)

var (
	epochs = flag.Int("epochs", 3, "number of training epochs")
	batch  = flag.Int("batch", 64, "global batch size, across all ranks")
	rate   = flag.Float64("rate", 0.1, "initial learning rate; decays linearly to zero")
	kind   = flag.String("model", "mlp", "`architecture`: mlp (a perceptron) or cnn (two convolutions)")
	hidden = flag.Int("hidden", 128, "size of the hidden layer")
	prune  = flag.Float64("prune", 0, "fraction of the weights to prune to zero, such as 0.9")
	seed   = flag.Uint64("seed", 1, "random seed for the initial weights and the sample order")
	save   = export.Flag("save", "bundle `directory` to add the trained model to")
	files  digits.Files
)

func main() {
	flag.StringVar(&files.TrainImages.Path, "train-images", "", "IDX `file` of training images, may be gzipped (default: MNIST)")
	flag.StringVar(&files.TrainLabels.Path, "train-labels", "", "IDX `file` of training labels")
	flag.StringVar(&files.TestImages.Path, "test-images", "", "IDX `file` of test images")
	flag.StringVar(&files.TestLabels.Path, "test-labels", "", "IDX `file` of test labels")
	worker.Main(run)
}

func run(ctx context.Context) error {
	train, test, err := files.Load()
	if err != nil {
		return worker.BadInput(err)
	}
	model, err := network(*kind, train.Shape)
	if err != nil {
		return worker.BadInput(err)
	}
	sampler := worker.Sampler{Data: train, Batch: *batch, Epochs: *epochs, Seed: *seed}
	steps := float64(train.Len()) / float64(*batch) * float64(*epochs)
	trained := export.Trained{Net: model, Samples: train, Digest: train.Digest, Preprocessing: digits.Preprocessing()}
	var sgd worker.Optimizer = &optimizer.SGD{Momentum: 0.9}
	if *prune > 0 {
		sgd = &optimizer.Pruned{Optimizer: sgd, Share: *prune, Begin: int(steps / 5), End: int(steps * 3 / 5)}
	}
	state := &worker.State{
		Model:       model,
		Notes:       export.Notes(trained),
		CheckOutput: export.Check(*save, trained),
		Optimizer:   sgd,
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

// network returns the model: a perceptron with one hidden layer, or two convolutions followed by that perceptron.
// The callback passed to graph.New builds the graph, once for each local batch size that a rank uses.
func network(kind string, image data.Image) (*graph.Model, error) {
	if kind != "mlp" && kind != "cnn" {
		return nil, fmt.Errorf("--model %s: want mlp or cnn", kind)
	}
	return graph.New(func(g *G.ExprGraph, rows int) (graph.Net, error) {
		var params G.Nodes
		layer := func(name string, out int, shape ...int) (weight, bias *G.Node) {
			weight = graph.Param(g, name+".weight", graph.HeNormal(*seed, name+".weight"), shape...)
			bias = graph.Param(g, name+".bias", graph.Zeros(), out)
			params = append(params, weight, bias)
			return weight, bias
		}
		linear := func(name string, x *G.Node, out int) *G.Node {
			w, b := layer(name, out, x.Shape()[1], out)
			return G.Must(graph.Linear(x, w, b))
		}
		convolve := func(name string, x *G.Node, out int) *G.Node {
			w, b := layer(name, out, out, x.Shape()[1], 5, 5)
			x = G.Must(graph.Apply(op.Conv2D{Bias: true, ReLU: true}, x, w, b))
			return G.Must(graph.Apply(op.MaxPool2D{Kernel: [2]int{2, 2}}, x))
		}

		shape := []int{rows, image.Height * image.Width}
		if kind == "cnn" {
			shape = []int{rows, 1, image.Height, image.Width}
		}
		images := G.NewTensor(g, G.Float32, len(shape), G.WithName("images"), G.WithShape(shape...))
		labels := graph.Input(g, "labels", rows, digits.Classes)

		x := images
		if kind == "cnn" {
			x = convolve("conv2", convolve("conv1", x, 16), 32)
			x = G.Must(G.Reshape(x, []int{rows, x.Shape().TotalSize() / rows}))
		}
		x = G.Must(graph.ReLU(linear("fc1", x, *hidden)))
		logits := linear("fc2", x, digits.Classes)
		return graph.Net{
			Inputs:  G.Nodes{images, labels},
			Params:  params,
			Losses:  G.Must(graph.CrossEntropy(logits, labels)),
			Outputs: logits,
		}, nil
	})
}
