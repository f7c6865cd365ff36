// Command train trains a small character-level transformer on Newton's Opticks and then generates a sample:
//
//	gorun -np 2 examples/opticks/train.go --epochs 3
//
// The Opticks ship with every Go installation. Use --text to train on another book. With --split 2 --stages 2, four
// ranks share one copy of the model through tensor and pipeline parallelism. With --optimizer muon --rate 0.01, the
// model needs about half as many steps as with a well-tuned AdamW.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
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
	steps  = flag.Int("steps", 0, "number of training steps; overrides --epochs")
	batch  = flag.Int("batch", 32, "global batch size, across all ranks")
	method = flag.String("optimizer", "adamw", "`name` of the optimizer: adamw or muon")
	beta2  = flag.Float64("beta2", 0.999, "decay rate of AdamW's second moment")
	rate   = flag.Float64("rate", 2e-3, "learning rate after 50 warm-up steps; decays linearly to zero")
	places = flag.Int("places", 64, "context length in characters")
	width  = flag.Int("width", 128, "embedding dimension")
	blocks = flag.Int("blocks", 3, "number of transformer blocks")
	seed   = flag.Uint64("seed", 1, "random seed for the initial weights, the sample order and text generation")
	length = flag.Int("write", 300, "number of characters to generate after training")
	save   = export.Flag("save", "bundle `directory` to add the trained model to")

	validate = flag.Int("validate", 0, "hold out 5% of the text, and compute its loss every `n` steps")

	split     = flag.Int("split", 1, "tensor-parallel degree: the number of ranks that share each layer")
	stages    = flag.Int("stages", 1, "number of pipeline stages")
	recompute = flag.Bool("recompute", false, "recompute activations in the backward pass to save memory")
)

func main() { worker.Main(train) }

func train(ctx context.Context) error {
	chosen, err := newOptimizer(*method)
	if err != nil {
		return worker.BadInput(err)
	}
	if *steps < 0 || *validate < 0 {
		return worker.BadInput(errors.New("--steps and --validate must not be negative"))
	}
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
	var validation worker.Validation
	if *validate != 0 {
		validation.Every = *validate
		set, validation.Data = set.Split(0.05, 0)
	}
	sampler := worker.Sampler{Data: set, Batch: *batch, Epochs: *epochs, Seed: *seed}
	if *steps > 0 {
		sampler.Epochs = 1
		sampler.Epochs += (*steps - 1) / max(sampler.Steps(), 1)
	}
	total := cmp.Or(*steps, sampler.Steps())
	trained := export.Trained{
		Net: net, Samples: set, Digest: func() string { return book.Digest(characters, vocabulary) },
		Preprocessing: &bundle.Preprocessing{Tokens: vocabulary.Tokens(), Labels: vocabulary.Tokens()},
	}
	state := &worker.State{
		Model:       model,
		Notes:       export.Notes(trained),
		CheckOutput: export.Check(*save, trained),
		Optimizer:   chosen,
		Rate:        worker.WarmUp(50, worker.Polynomial(total, 1, worker.Constant(*rate))),
		Validation:  validation,
		ClipNorm:    1,
		Split:       *split,
		Stages:      *stages,
		Recompute:   *recompute,
	}
	return worker.Run(ctx, state, func(ctx context.Context, s *worker.Session) error {
		last := 0.0
		for step := range s.Steps(sampler) {
			if *steps > 0 && step.Number >= *steps {
				break
			}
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

// newOptimizer returns the named optimizer.
func newOptimizer(name string) (worker.Optimizer, error) {
	adamW := optimizer.AdamW{Beta2: *beta2}
	switch name {
	case "muon":
		return &optimizer.Muon{AdamW: adamW}, nil
	case "adamw":
		return &adamW, nil
	}
	return nil, fmt.Errorf("--optimizer %s: want adamw or muon", name)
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
