//go:build !train

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/gorun-ml/gorun/internal/text/bom"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// generating is the flags of gorun generate.
type generating struct {
	generate.Request
	given  func(flag string) bool
	piped  bool // the prompt is on standard input
	chat   bool
	system string
	json   bool
	engine textEngine
}

func (c *command) generateCommand() *cobra.Command {
	var o generating
	cmd := &cobra.Command{
		Use: "generate MODEL --prompt TEXT [flags]", Short: "Write text with a language model", Args: arguments(1, 1), DisableFlagsInUseLine: true,
		Long: "Continue a prompt with MODEL, and print the text as it is written. MODEL is a\n" +
			"folder with config.json, one with PEFT adapters, or a name on Hugging Face's hub.\n" +
			"The model's generation_config.json replaces the defaults below.",
		Example: "  gorun generate openai-community/gpt2 --prompt Once --seed 1",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.settle(cmd.Flags()); err != nil {
				return err
			}
			return c.interruptibly(cmd.Context(), func(ctx context.Context) error { return o.write(ctx, args[0]) })
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.Prompt, "prompt", "", "the `TEXT` to continue (default: standard input)")
	f.IntVar(&o.MaxTokens, "max-tokens", 256, "write at most `N` tokens; 0 for all that fit")
	f.Float64Var(&o.Temperature, "temperature", 0, "draw tokens at `T`; 0 takes the likeliest (default 0, or 1 with --top-k, --top-p, --min-p or --seed)")
	f.IntVar(&o.TopK, "top-k", 0, "draw from the `K` likeliest tokens")
	f.Float64Var(&o.TopP, "top-p", 1, "draw from the likeliest tokens that have probability `P`")
	f.Float64Var(&o.MinP, "min-p", 0, "draw from tokens at least `P` times as likely as the likeliest")
	f.Float64Var(&o.RepetitionPenalty, "repetition-penalty", 1, "a `FACTOR` above 1 discourages tokens that have occurred")
	f.Uint64Var(&o.Seed, "seed", 0, "the same `N` draws the same text (default: any)")
	f.StringArrayVar(&o.Stop, "stop", nil, "end before `TEXT`; may be repeated")
	f.BoolVar(&o.chat, "chat", false, "the prompt is a user's message: apply the chat template")
	f.StringVar(&o.system, "system", "", "a system message, `TEXT`; implies --chat")
	o.engine.flags(f)
	f.BoolVar(&o.json, "json", false, "print one object at the end: text, tokens, seed, times")
	return cmd
}

// settle checks the flags before a model is fetched.
func (o *generating) settle(f *pflag.FlagSet) error {
	o.given = f.Changed
	o.piped, o.chat = !f.Changed("prompt"), o.chat || f.Changed("system")
	switch {
	case o.piped && term.IsTerminal(int(os.Stdin.Fd())):
		return launcher.Usage("generate: what is the prompt? give --prompt TEXT, or pipe it in")
	case !(o.RepetitionPenalty > 0):
		return launcher.Usage(fmt.Sprintf("generate: --repetition-penalty %v: want 1 for none, or a factor such as 1.1", o.RepetitionPenalty))
	case !(o.TopP > 0 && o.TopP <= 1):
		return launcher.Usage(fmt.Sprintf("generate: --top-p %v: want a probability above 0 and up to 1, such as 0.9", o.TopP))
	}
	for name, n := range map[string]float64{"max-tokens": float64(o.MaxTokens), "top-k": float64(o.TopK), "threads": float64(o.engine.Threads), "temperature": o.Temperature} {
		if !(n >= 0) {
			return launcher.Usage(fmt.Sprintf("generate: --%s %v: want a number from 0", name, n))
		}
	}
	return nil
}

// complete fills in the settings that no flag gave: the model's, else the flags' defaults.
func (o *generating) complete(model *generate.Model) {
	given := o.Request
	samples := slices.ContainsFunc([]string{"top-k", "top-p", "min-p", "seed"}, o.given)
	if samples {
		o.Temperature = 1
	}
	o.Request = model.Defaults(o.Request)
	if samples {
		o.Temperature = cmp.Or(o.Temperature, 1)
	}
	for flag, restore := range map[string]func(){
		"temperature":        func() { o.Temperature = given.Temperature },
		"top-k":              func() { o.TopK = given.TopK },
		"top-p":              func() { o.TopP = given.TopP },
		"min-p":              func() { o.MinP = given.MinP },
		"repetition-penalty": func() { o.RepetitionPenalty = given.RepetitionPenalty },
		"max-tokens":         func() { o.MaxTokens = given.MaxTokens },
		"stop":               func() { o.Stop = given.Stop },
	} {
		if o.given(flag) {
			restore()
		}
	}
	if !o.given("seed") && o.Temperature > 0 {
		o.Seed = uint64(rand.Uint32()) // short enough to type, and exact in any reader of JSON
	}
}

// tidying is how long interrupted work may take to remove what it has half written.
const tidying = 200 * time.Millisecond

// interruptibly does work that a signal ends at once, even while it reads a pipe or computes.
// A reader that goes away ends it as SIGPIPE would.
func (c *command) interruptibly(ctx context.Context, work func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	c.listen()
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	select {
	case err := <-done:
		if errors.Is(err, syscall.EPIPE) {
			c.status = 128 + int(syscall.SIGPIPE)
		} else if err != nil {
			return refused("generate", err)
		}
	case received := <-c.signals:
		number, _ := received.(syscall.Signal)
		c.status = 128 + int(number)
		stop()
		select {
		case <-done:
		case <-time.After(tidying): // the process ends, and the work with it
		}
	}
	return nil
}

// write has the model continue the prompt.
func (o *generating) write(ctx context.Context, name string) (err error) {
	if o.piped {
		if o.Prompt, err = readPrompt(os.Stdin); err != nil {
			return err
		}
	}
	if o.Prompt == "" {
		return errors.New("the prompt is empty: give --prompt TEXT, or pipe it in")
	}
	file, err := pretrained.OpenContext(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close()
	if o.chat {
		if err := o.converse(ctx, file); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	model, err := o.engine.load(file)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer model.Close()
	o.complete(model)
	out := &printer{quiet: o.json, terminal: term.IsTerminal(int(os.Stdout.Fd())), began: time.Now()}
	result, err := model.Generate(ctx, o.Request, out.print)
	if err = cmp.Or(err, out.end()); err != nil {
		return err
	}
	return o.report(result, out)
}

// mostPrompt is more bytes than any model has places for.
const mostPrompt = 16 << 20

// readPrompt leaves out the newline that ends a file or an echo, because a model would continue after it.
func readPrompt(from io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(from, mostPrompt+1))
	if err != nil {
		return "", err
	}
	if len(text) > mostPrompt {
		return "", fmt.Errorf("the prompt has more than %d MiB: shorten it", mostPrompt>>20)
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(bom.Decode(text)), "\n"), "\r"), nil
}

// converse replaces the prompt by the tokens of a conversation in which the user says it.
func (o *generating) converse(ctx context.Context, file *pretrained.File) error {
	tokens, err := chatWith(file)
	if errors.Is(err, chat.ErrNone) {
		return fmt.Errorf("%w: leave out --chat and --system, or take a model that was tuned for chat", err)
	}
	if err != nil {
		return err
	}
	var messages []chat.Message
	if o.system != "" {
		messages = append(messages, chat.Message{Role: "system", Content: o.system})
	}
	o.Tokens, err = tokens(ctx, append(messages, chat.Message{Role: "user", Content: o.Prompt}))
	o.Prompt = ""
	return err
}
