// Command train fine-tunes GPT-2 on a text file and then generates a sample in the style of that text:
//
//	gorun -np 2 examples/finetune-gpt2/train.go --text my.txt --lora 8 --save models/mine
//
// The first run downloads the model (550 MB). Without --text, it trains on Newton's Opticks.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/gorun-ml/gorun/examples/opticks/book"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker"
	"github.com/gorun-ml/gorun/worker/data"
	"github.com/gorun-ml/gorun/worker/data/tokens"
	"github.com/gorun-ml/gorun/worker/model"
	"github.com/gorun-ml/gorun/worker/nn"
	"github.com/gorun-ml/gorun/worker/optimizer"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

var (
	name   = flag.String("model", "openai-community/gpt2", "model `directory`, or a model name on the Hugging Face Hub")
	text   = flag.String("text", "", "text `file` to train on (default: Newton's Opticks)")
	lora   = flag.Int("lora", 8, "`rank` of the LoRA adapters; 0 trains all weights")
	length = flag.Int("length", 128, "sequence length in tokens")
	steps  = flag.Int("steps", 30, "number of training steps")
	batch  = flag.Int("batch", 4, "global batch size, across all ranks")
	rate   = flag.Float64("rate", 0, "peak learning rate; 0 means 2e-3 for adapters and 1e-4 for all weights")
	half   = flag.Bool("bfloat16", false, "store frozen weights as bfloat16, which halves their memory")
	prompt = flag.String("prompt", "The light of the sun", "`text` that the trained model continues")
	save   = flag.String("save", "out/finetune-gpt2", "output `directory` for the adapters, or for the model if all weights are trained")
)

func main() { worker.Main(train) }

func train(ctx context.Context) error {
	if min(*length, *steps, *batch) < 1 || *save == "" {
		return worker.BadInput(errors.New("--length, --steps and --batch must be at least 1, and --save must name a directory"))
	}
	file, err := pretrained.OpenContext(ctx, *name)
	if err != nil {
		return err
	}
	file.Length, file.BFloat16 = *length, *half
	highest, adapters := 1e-4, []nn.LoRA(nil)
	if *lora != 0 {
		highest, adapters = 2e-3, []nn.LoRA{{Rank: *lora}}
	}
	if *rate != 0 {
		highest = *rate
	}
	m, err := model.Of(file.Net(adapters...))
	if err != nil {
		return worker.BadInput(err)
	}
	if err := file.CheckFolder(*save); err != nil {
		return err
	}
	sampler, err := windows(file, *steps**batch)
	if err != nil {
		return worker.BadInput(err)
	}
	state := &worker.State{Model: m, Optimizer: &optimizer.AdamW{}, Rate: worker.OneCycle(sampler.Steps(), worker.Constant(highest)), ClipNorm: 1}
	saved := false // whether this rank saved the result
	err = worker.Run(ctx, state, func(_ context.Context, s *worker.Session) error {
		for step := range s.Steps(sampler) {
			loss, err := s.Train(step)
			if err != nil {
				return err
			}
			if step.Number == 0 || step.Number == sampler.Steps()-1 {
				s.Summary("loss %.3f at step %d", loss, step.Number+1)
			}
		}
		if s.Err() != nil || s.Rank() != 0 {
			return s.Err()
		}
		saved = true
		return file.Save(s, *save)
	})
	if err != nil || !saved {
		return err
	}
	return generateSample(ctx)
}

// windows returns a sampler that yields n token sequences, whose starts are spread evenly across the text. If the
// text is short, the sequences overlap or repeat.
func windows(file *pretrained.File, n int) (p worker.Sampler, err error) {
	tokenizer, err := file.Tokenizer()
	if err != nil {
		return p, err
	}
	path, err := book.Path(*text)
	if err != nil {
		return p, err
	}
	all, err := tokenizer.Text(path)
	if err != nil {
		return p, err
	}
	seen, next, err := tokens.Windows{Tokens: all, Length: *length, Step: max(1, (all.Len()-*length)/n), Vocabulary: tokenizer.Size()}.Columns()
	if err != nil {
		return p, err
	}
	set, err := data.New(seen, next)
	if err != nil {
		return p, err
	}
	samples := min(n, set.Len())
	return worker.Sampler{Data: set, Samples: samples, Batch: *batch, Epochs: n / samples, Seed: 1}, nil
}

// generateSample loads the saved model, as gorun generate would, and continues the prompt.
func generateSample(ctx context.Context) error {
	file, err := pretrained.OpenContext(ctx, *save)
	if err != nil {
		return err
	}
	defer file.Close()
	file.BFloat16 = *half
	writer, err := generate.Load(file, generate.Options{})
	if err != nil {
		return err
	}
	defer writer.Close()
	result, err := writer.Generate(ctx, generate.Request{Prompt: *prompt, MaxTokens: 80, Temperature: 0.8, TopK: 40, Seed: 1}, nil)
	if err == nil {
		fmt.Println(*prompt + result.Text)
	}
	return err
}
