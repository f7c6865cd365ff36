// Command train teaches a small transformer to write like Newton, one character after the other,
// and shows what it writes:
//
//	gorun -np 2 examples/opticks/train.go --epochs 3
//
// The Opticks are in every Go installation; --text names another book. Four ranks hold one model
// together with --split 2 --stages 2.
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
	text   = flag.String("text", "", "`file` to learn; Newton's Opticks if not given")
	epochs = flag.Int("epochs", 3, "passes over the text")
	batch  = flag.Int("batch", 32, "samples a step, over all ranks")
	rate   = flag.Float64("rate", 2e-3, "learning rate after the first 50 steps; it falls to zero")
	places = flag.Int("places", 64, "characters that are looked back at")
	width  = flag.Int("width", 128, "numbers that stand for a character")
	blocks = flag.Int("blocks", 3, "of the transformer")
	seed   = flag.Uint64("seed", 1, "of the first weights, the samples' order and what is written")
	length = flag.Int("write", 300, "characters to write at the end")
	save   = export.Flag("save", "`folder` of a bundle to which the trained model is added")

	split     = flag.Int("split", 1, "ranks that share each layer")
	stages    = flag.Int("stages", 1, "runs of layers that are on ranks of their own")
	recompute = flag.Bool("recompute", false, "compute activations again in the backward pass, to save memory")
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
		Model:     model,
		Notes:     export.Notes(trained),
		Optimizer: &optimizer.AdamW{},
		Rate:      worker.WarmUp(50, func(step, _ int) float64 { return *rate * max(0, 1-float64(step)/steps) }),
		ClipNorm:  1,
		Split:     *split,
		Stages:    *stages,
		Recompute: *recompute,
	}
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		last := 0.0
		for step := range s.Steps(sampler) {
			if last, err = s.Train(step); err != nil {
				return err
			}
		}
		if s.Rank() == 0 {
			written, err := write(net, s.Trained(), seen, vocabulary)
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

// whole is a model with trained weights, for one row. The one that was trained may be only a part.
func whole(net nn.Net, trained []checkpoint.Tensor) (*model.Model, error) {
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

// write has the model go on from how the text begins: each character is drawn by the probabilities
// that it gives to what comes next.
func write(net nn.Net, trained []checkpoint.Tensor, text data.Column, vocabulary *tokens.Vocabulary) (string, error) {
	model, err := whole(net, trained)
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
		written = append(written, draw(random, logits))
	}
	return vocabulary.Decode(written...), nil
}

// draw is a number by the softmax of logits, sharpened a little.
func draw(random *rand.Rand, logits []float32) int {
	const sharper = 1.25
	weights, total := make([]float64, len(logits)), 0.0
	for i, v := range logits {
		weights[i] = math.Exp(sharper * float64(v))
		total += weights[i]
	}
	left := random.Float64() * total
	for i, w := range weights {
		if left -= w; left < 0 {
			return i
		}
	}
	return len(logits) - 1
}
