// Command generate measures prompt processing and text generation throughput, and prints a line of CSV for each
// number of concurrent streams. run.sh alternates it with Transformers and llama.cpp. With -cache, it measures the
// prompt cache instead.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

var (
	name    = flag.String("model", "openai-community/gpt2", "model `DIRECTORY` or Hugging Face Hub name")
	half    = flag.Bool("bfloat16", false, "keep the weights in bfloat16")
	eight   = flag.Bool("int8", false, "quantize the weights to 8 bits")
	cache   = flag.Bool("cache", false, "time a second chat turn and four choices, with and without the prompt cache")
	threads = flag.Int("threads", 1, "number of compute threads")
	prompt  = flag.Int("prompt", 64, "prompt length in `TOKENS`")
	tokens  = flag.Int("tokens", 32, "number of tokens to generate per stream, after the first")
	where   = flag.Bool("where", false, "print the model's directory and exit")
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
	file.BFloat16, file.Int8 = *half, *eight
	switch {
	case *eight:
		weights = "int8"
	case *half || file.InBFloat16():
		weights = "bfloat16"
	}
	if *cache {
		return measureCache(file, weights)
	}
	model, err := generate.Load(file, generate.Options{Threads: *threads, PromptCacheBytes: -1})
	if err != nil {
		return err
	}
	defer model.Close()
	if _, err := write(model, 1, 2); err != nil { // warm up, which pages in the weights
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

// write generates the given number of tokens on each of the concurrent streams and returns the time in seconds. It
// uses the same prompts as peer.py. They repeat four tokens, so that the model continues without ending the text.
func write(model *generate.Model, streams, tokens int) (float64, error) {
	began, errs := time.Now(), make([]error, streams)
	var all sync.WaitGroup
	for s := range streams {
		all.Go(func() {
			r := generate.Request{Tokens: slices.Repeat(consecutive(1000+100*s, 4), *prompt)[:*prompt], MaxTokens: tokens}
			result, err := model.Generate(context.Background(), r, nil)
			errs[s] = err
			if err == nil && len(result.Tokens) != tokens {
				errs[s] = fmt.Errorf("stream %d stopped after %d of %d tokens; choose another prompt length", s, len(result.Tokens), tokens)
			}
		})
	}
	all.Wait()
	return time.Since(began).Seconds(), errors.Join(errs...)
}
