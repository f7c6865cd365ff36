package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// measureCache prints the time to the first token of three requests, with and without the prompt cache: a new
// prompt, the next turn of that conversation, and four concurrent choices for another new prompt.
func measureCache(file *pretrained.File, weights string) error {
	fmt.Println("weights,prompt_cache,first_turn_s,second_turn_s,four_choices_s")
	for _, limit := range []int64{-1, 0} {
		model, err := generate.Load(file, generate.Options{Threads: *threads, PromptCacheBytes: limit})
		if err != nil {
			return err
		}
		seconds, err := converse(model)
		model.Close()
		if err != nil {
			return err
		}
		fmt.Printf("%s,%t,%.3f,%.3f,%.3f\n", weights, limit == 0, seconds[0], seconds[1], seconds[2])
	}
	return nil
}

// replyTokens is the number of tokens that the second turn adds to the conversation.
const replyTokens = 20

func converse(model *generate.Model) (seconds []float64, err error) {
	if _, err := write(model, 1, 1); err != nil { // warm up
		return nil, err
	}
	first := consecutive(5000, *prompt)
	for _, r := range []struct {
		tokens  []int
		choices int
	}{{first, 1}, {slices.Concat(first, consecutive(7000, replyTokens)), 1}, {consecutive(9000, *prompt), 4}} {
		began := time.Now()
		var choices errgroup.Group
		for range r.choices {
			choices.Go(func() error {
				_, err := model.Generate(context.Background(), generate.Request{Tokens: r.tokens, MaxTokens: 1}, nil)
				return err
			})
		}
		if err := choices.Wait(); err != nil {
			return nil, err
		}
		seconds = append(seconds, time.Since(began).Seconds())
	}
	return seconds, nil
}

// consecutive returns n token IDs, starting with first.
func consecutive(first, n int) []int {
	ids := make([]int, n)
	for i := range ids {
		ids[i] = first + i
	}
	return ids
}
