package infercmd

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
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// generateFlags holds the flags of gorun generate.
type generateFlags struct {
	generate.Request
	given  func(flag string) bool
	piped  bool // the prompt is on standard input
	chat   bool
	system string
	json   bool
	engine textEngine
}

func generateCommand(env *cli.Env) *cobra.Command {
	var o generateFlags
	cmd := &cobra.Command{
		Use: "generate MODEL --prompt TEXT [flags]", Short: "Generate text with a language model", Args: cmdline.Args(1, 1), DisableFlagsInUseLine: true,
		Long: `Continue a prompt with a language model, and stream the generated text. MODEL is
a directory with config.json or PEFT adapters, or a Hugging Face Hub name.
The model's generation_config.json overrides the defaults below.`,
		Example: "  gorun generate openai-community/gpt2 --prompt Once --seed 1",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := o.validate(cmd.Flags()); err != nil {
				return err
			}
			return interruptibly(cmd.Context(), env, func(ctx context.Context) error { return o.generateText(ctx, args[0]) })
		},
	}
	f := cmd.Flags()
	f.SortFlags = false
	f.StringVar(&o.Prompt, "prompt", "", "the `TEXT` to continue (default: standard input)")
	f.IntVar(&o.MaxTokens, "max-tokens", 256, "generate at most `N` tokens; 0: until the context is full")
	f.Float64Var(&o.Temperature, "temperature", 0, "sampling temperature `T`; 0 is greedy (default 0, or 1 with --top-k, --top-p, --min-p or --seed)")
	f.IntVar(&o.TopK, "top-k", 0, "sample from the `K` most likely tokens")
	f.Float64Var(&o.TopP, "top-p", 1, "sample from the most likely tokens with total probability `P`")
	f.Float64Var(&o.MinP, "min-p", 0, "sample from tokens at least `P` times as likely as the top token")
	f.Float64Var(&o.RepetitionPenalty, "repetition-penalty", 1, "a `FACTOR` above 1 penalizes tokens that already occurred")
	f.Uint64Var(&o.Seed, "seed", 0, "seed the sampler with `N`, for reproducible text (default: random)")
	f.StringArrayVar(&o.Stop, "stop", nil, "stop generating before `TEXT`; may be repeated")
	f.BoolVar(&o.chat, "chat", false, "treat the prompt as a user message and apply the chat template")
	f.StringVar(&o.system, "system", "", "use `TEXT` as the system message; implies --chat")
	o.engine.flags(f)
	f.BoolVar(&o.json, "json", false, "print one JSON object at the end, with text, tokens, seed and timings")
	return cmd
}

// validate checks the flags of gorun generate. It runs before the model is downloaded.
func (o *generateFlags) validate(f *pflag.FlagSet) error {
	o.given = f.Changed
	o.piped, o.chat = !f.Changed("prompt"), o.chat || f.Changed("system")
	switch {
	case o.piped && term.IsTerminal(int(os.Stdin.Fd())):
		return launcher.Usage("generate: missing prompt; pass --prompt TEXT, or pipe it in")
	case !(o.RepetitionPenalty > 0):
		return launcher.Usage(fmt.Sprintf("generate: --repetition-penalty %v: want 1 for none, or a factor such as 1.1", o.RepetitionPenalty))
	case !(o.TopP > 0 && o.TopP <= 1):
		return launcher.Usage(fmt.Sprintf("generate: --top-p %v: want a probability above 0 and up to 1, such as 0.9", o.TopP))
	}
	for name, n := range map[string]float64{
		"max-tokens": float64(o.MaxTokens), "top-k": float64(o.TopK), "threads": float64(o.engine.Threads), "temperature": o.Temperature,
	} {
		if !(n >= 0) {
			return launcher.Usage(fmt.Sprintf("generate: --%s %v: must be at least 0", name, n))
		}
	}
	return o.engine.check("generate")
}

// applyDefaults fills in the sampling settings that were not given as flags, from the model's defaults or else from the
// flags' defaults.
func (o *generateFlags) applyDefaults(model *generate.Model) {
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
		o.Seed = uint64(rand.Uint32()) // short enough to type, and exact in any JSON parser
	}
}

// cleanupTimeout is how long gorun generate waits after a signal for partially written files to be removed.
const cleanupTimeout = 200 * time.Millisecond

// interruptibly calls the function work, and returns promptly on a signal even if work is computing or blocked on a
// pipe. If standard output is a pipe whose reader has exited, it sets the exit status to that of SIGPIPE.
func interruptibly(ctx context.Context, env *cli.Env, work func(context.Context) error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	env.Listen()
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	select {
	case err := <-done:
		if errors.Is(err, syscall.EPIPE) {
			env.Status = 128 + int(syscall.SIGPIPE)
		} else if err != nil {
			return cli.Refuse("generate", err)
		}
	case received := <-env.Signals:
		number, _ := received.(syscall.Signal)
		env.Status = 128 + int(number)
		stop()
		select {
		case <-done:
		case <-time.After(cleanupTimeout): // the work ends when the process exits
		}
	}
	return nil
}

// generateText loads the named language model and prints its continuation of the prompt.
func (o *generateFlags) generateText(ctx context.Context, name string) (err error) {
	if o.piped {
		if o.Prompt, err = readPrompt(os.Stdin); err != nil {
			return err
		}
	}
	if o.Prompt == "" {
		return errors.New("the prompt is empty; pass --prompt TEXT, or pipe it in")
	}
	file, err := pretrained.OpenContext(ctx, name)
	if err != nil {
		return err
	}
	defer file.Close()
	if o.chat {
		if err := o.applyChatTemplate(ctx, file); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	model, err := o.engine.load(file)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	defer model.Close()
	o.applyDefaults(model)
	out := &printer{quiet: o.json, terminal: term.IsTerminal(int(os.Stdout.Fd())), began: time.Now()}
	result, err := model.Generate(ctx, o.Request, out.print)
	if err = cmp.Or(err, out.end()); err != nil {
		return err
	}
	return o.report(result, out)
}

// maxPromptBytes limits the size of a prompt read from standard input. It is larger than any model's context
// window.
const maxPromptBytes = 16 << 20

// readPrompt reads the prompt and strips the trailing newline that a file or echo adds, because the model would
// otherwise continue on a new line.
func readPrompt(from io.Reader) (string, error) {
	text, err := io.ReadAll(io.LimitReader(from, maxPromptBytes+1))
	if err != nil {
		return "", err
	}
	if len(text) > maxPromptBytes {
		return "", fmt.Errorf("the prompt is larger than %d MiB: shorten it", maxPromptBytes>>20)
	}
	return strings.TrimSuffix(strings.TrimSuffix(string(bom.Decode(text)), "\n"), "\r"), nil
}

// applyChatTemplate replaces the prompt with the tokens of a conversation in which it is the user's message.
func (o *generateFlags) applyChatTemplate(ctx context.Context, file *pretrained.File) error {
	tokens, err := newChatEncoder(file)
	if errors.Is(err, chat.ErrNone) {
		return fmt.Errorf("%w: omit --chat and --system, or use a model that was tuned for chat", err)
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
