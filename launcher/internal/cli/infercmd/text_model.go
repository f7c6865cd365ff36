package infercmd

import (
	"context"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// textEngine holds the flags that control how a language model is run.
type textEngine struct {
	generate.Options
	half, int8 bool
}

func (e *textEngine) flags(f *pflag.FlagSet) {
	f.BoolVar(&e.half, "bfloat16", false, "store a language model's matrices in bfloat16, which halves their memory")
	f.BoolVar(&e.int8, "int8", false, "quantize a language model's matrices to 8 bits, which needs about half the memory of --bfloat16")
	f.IntVar(&e.Threads, "threads", 0, "run a model on up to `N` threads (default: one per core)")
}

// check refuses flags that contradict each other. command is the name of the subcommand.
func (e *textEngine) check(command string) error {
	if e.half && e.int8 {
		return launcher.Usage(command + ": --bfloat16 and --int8 both set the type of the weights: give only one")
	}
	return nil
}

// load prepares an open model for text generation.
func (e *textEngine) load(file *pretrained.File) (*generate.Model, error) {
	file.BFloat16, file.Int8 = e.half, e.int8
	options := e.Options
	if options.PromptCacheBytes == 0 { // off for the flag, but the default for Load
		options.PromptCacheBytes = -1
	}
	return generate.Load(file, options)
}

// A chatEncoder converts a conversation to prompt tokens.
type chatEncoder func(context.Context, []chat.Message) ([]int, error)

// newChatEncoder reads a language model's chat template and returns a function that converts a conversation to prompt
// tokens. The function renders the template in a separate process.
func newChatEncoder(file *pretrained.File) (chatEncoder, error) {
	template, err := chat.ReadFiles(file.Path)
	if err != nil {
		return nil, err
	}
	tokenizer, err := file.Tokenizer()
	if err != nil {
		return nil, err
	}
	self, err := cli.Executable()
	if err != nil {
		return nil, err
	}
	template.Command = []string{self, templateName}
	return func(ctx context.Context, messages []chat.Message) ([]int, error) {
		prompt, err := template.Apply(ctx, messages)
		if err != nil {
			return nil, err
		}
		return tokenizer.Plain(prompt), nil
	}, nil
}

// templateName is the hidden subcommand that renders a chat template.
const templateName = "chat-template"

func templateCommand() *cobra.Command {
	return &cobra.Command{
		Use: templateName, Hidden: true, Args: cmdline.Args(0, 0),
		RunE: func(*cobra.Command, []string) error { return chat.Confined(os.Stdin, os.Stdout) },
	}
}
