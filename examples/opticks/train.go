// Command train trains a small character-level transformer on Newton's Opticks and then generates a sample:
//
//	gorun -np 2 examples/opticks/train.go --epochs 3
//
// The Opticks ship with every Go installation. Use --text to train on another book. With --split 2 --stages 2, four
// ranks share one copy of the model through tensor and pipeline parallelism.
package main

import (
	"context"
	"flag"
	"math"
	"math/rand/v2"

	"github.com/gorun-ml/gorun/examples/opticks/book"
	"github.com/gorun-ml/gorun/kernels"
	"github.com/gorun-ml/gorun/serving/bundle"
	"github.com/gorun-ml/gorun/serving/export"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/checkpoint"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/tokens"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
)

var (
	text   = flag.String("text", "", "text `file` to train on (default: Newton's Opticks)")
	epochs = flag.Int("epochs", 3, "number of training epochs")
	batch  = flag.Int("batch", 32, "global batch size, across all ranks")
	rate   = flag.Float64("rate", 2e-3, "learning rate after 50 warm-up steps; decays linearly to zero")
	places = flag.Int("places", 64, "context length in characters")
	width  = flag.Int("width", 128, "embedding dimension")
	blocks = flag.Int("blocks", 3, "number of transformer blocks")
	seed   = flag.Uint64("seed", 1, "random seed for the initial weights, the sample order and text generation")
	length = flag.Int("write", 300, "number of characters to generate after training")
	save   = export.Flag("save", "bundle `directory` to add the trained model to")

	split     = flag.Int("split", 1, "tensor-parallel degree: the number of ranks that share each layer")
	stages    = flag.Int("stages", 1, "number of pipeline stages")
	recompute = flag.Bool("recompute", false, "recompute activations in the backward pass to save memory")
)

func main() { worker.Main(train) }

func train(ctx context.Context) error {
	characters, vocabulary, err := book.Load(*text)
	if err != nil {
		return worker.BadInput(err)
	}
	seen, next, err := tokens.Windows{Tokens: characters, Length: *places, Vocabulary: vocabulary.Size()}.Columns()
	if err != nil {
		return worker.BadInput(err)
	}
	set, err := data.New(seen, next)
	if err != nil {
		return worker.BadInput(err)
	}
	net := nn.Net{
		Input: nn.Shape{*places},
		Layer: nn.GPT{Vocabulary: vocabulary.Size(), Width: *width, Heads: 4, Blocks: *blocks},
		Loss:  nn.CrossEntropy{},
		Seed:  *seed,
	}
	model, err := model.Of(net)
	if err != nil {
		return worker.BadInput(err)
	}
	sampler := worker.Sampler{Data: set, Batch: *batch, Epochs: *epochs, Seed: *seed}
	steps := float64(set.Len()) / float64(*batch) * float64(*epochs)
	trained := export.Trained{
		Net: net, Samples: set, Digest: func() string { return book.Digest(characters, vocabulary) },
		Preprocessing: &bundle.Preprocessing{Tokens: vocabulary.Tokens(), Labels: vocabulary.Tokens()},
	}
	state := &worker.State{
		Model:       model,
		Notes:       export.Notes(trained),
		CheckOutput: export.Check(*save, trained),
		Optimizer:   &optimizer.AdamW{},
		Rate:        worker.WarmUp(50, func(step, _ int) float64 { return *rate * max(0, 1-float64(step)/steps) }),
		ClipNorm:    1,
		Split:       *split,
		Stages:      *stages,
		Recompute:   *recompute,
	}
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		last := 0.0
		for step := range s.Steps(sampler) {
			if last, err = s.Train(step); err != nil {
				return err
			}
		}
		if s.Rank() == 0 {
			written, err := generate(net, s.Trained(), seen, vocabulary)
			if err != nil {
				return err
			}
			s.Log("%s", written)
		}
		s.Summary("loss %.3f", last)
		if *save != "" {
			trained.Metrics = map[string]float64{"loss": last}
			return export.FromSession(s, *save, trained)
		}
		return nil
	})
}

// fullModel returns a complete model with the trained weights, compiled for a batch of one. The model that this
// rank trained may be only one shard or pipeline stage.
func fullModel(net nn.Net, trained []checkpoint.Tensor) (*model.Model, error) {
	m, err := model.Of(net)
	if err != nil {
		return nil, err
	}
	var params []checkpoint.Tensor
	for _, p := range m.Params() {
		params = append(params, checkpoint.Tensor(p))
	}
	if err := checkpoint.Restore(params, trained); err != nil {
		return nil, err
	}
	return m, m.Compile(1)
}

// generate uses the start of the training text as a prompt and continues it. It samples each character from the
// model's predicted distribution.
func generate(net nn.Net, trained []checkpoint.Tensor, text data.Column, vocabulary *tokens.Vocabulary) (string, error) {
	model, err := fullModel(net, trained)
	if err != nil {
		return "", err
	}
	input := kernels.As[float32](model.Inputs()[0].Data)
	if err := text.Read(0, input); err != nil {
		return "", err
	}
	var written []int
	for _, token := range input {
		written = append(written, int(token))
	}
	random := rand.New(rand.NewPCG(*seed, 0))
	for range *length {
		shown := written[max(0, len(written)-len(input)):]
		clear(input)
		for i, token := range shown {
			input[i] = float32(token)
		}
		out, err := model.Forward()
		if err != nil {
			return "", err
		}
		size := vocabulary.Size()
		logits := kernels.As[float32](out.Data)[(len(shown)-1)*size:][:size]
		written = append(written, sampleToken(random, logits))
	}
	return vocabulary.Decode(written...), nil
}

// sampleToken samples an index from the softmax of logits, at a temperature slightly below 1.
func sampleToken(random *rand.Rand, logits []float32) int {
	const sharper = 1.25
	weights, total := make([]float64, len(logits)), 0.0
	for i, v := range logits {
		weights[i] = math.Exp(sharper * float64(v))
		total += weights[i]
	}
	left := random.Float64() * total
	for i, w := range weights {
		left -= w
		if left < 0 {
			return i
		}
	}
	return len(logits) - 1
}
