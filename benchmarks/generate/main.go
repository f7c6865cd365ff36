// Command generate measures how fast a model reads prompts and writes text, and prints a line of CSV
// for each number of streams. run.sh has it take turns with transformers and llama.cpp.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

var (
	name    = flag.String("model", "openai-community/gpt2", "a `FOLDER`, or a name on the hub")
	half    = flag.Bool("bfloat16", false, "keep the weights in bfloat16")
	threads = flag.Int("threads", 1, "that compute")
	prompt  = flag.Int("prompt", 16, "`TOKENS` of each prompt")
	tokens  = flag.Int("tokens", 24, "that each stream writes after its first")
	where   = flag.Bool("where", false, "print the model's folder, and measure nothing")
)

func main() {
	flag.Parse()
	if err := measure(); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

func measure() error {
	file, err := pretrained.Open(*name)
	if err != nil {
		return err
	}
	if *where {
		fmt.Println(file.Dir())
		return nil
	}
	weights := "float32"
	file.BFloat16 = *half
	if *half {
		weights = "bfloat16"
	}
	model, err := generate.Load(file, generate.Options{Threads: *threads})
	if err != nil {
		return err
	}
	defer model.Close()
	if _, err := write(model, 1, 2); err != nil { // which brings the weights into memory
		return err
	}
	for _, streams := range []int{1, 8} {
		first, err := write(model, streams, 1)
		if err != nil {
			return err
		}
		all, err := write(model, streams, 1+*tokens)
		if err != nil {
			return err
		}
		fmt.Printf("gorun,%s,%d,%.1f,%.1f\n", weights, streams, float64(streams**prompt)/first, float64(streams**tokens)/(all-first))
	}
	return nil
}

// write is the seconds in which so many streams get so many tokens each. The prompts are peer.py's.
func write(model *generate.Model, streams, tokens int) (float64, error) {
	began, errs := time.Now(), make([]error, streams)
	var all sync.WaitGroup
	for s := range streams {
		all.Go(func() {
			r := generate.Request{MaxTokens: tokens}
			for i := range *prompt {
				r.Tokens = append(r.Tokens, 1000+100*s+i)
			}
			result, err := model.Generate(context.Background(), r, nil)
			errs[s] = err
			if err == nil && len(result.Tokens) != tokens {
				errs[s] = fmt.Errorf("stream %d has ended after %d tokens of %d: take another length of prompt", s, len(result.Tokens), tokens)
			}
		})
	}
	all.Wait()
	return time.Since(began).Seconds(), errors.Join(errs...)
}
