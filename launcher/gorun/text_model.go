//go:build !train

package main

import (
	"context"
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/serving/chat"
	"github.com/gorun-ml/gorun/serving/generate"
	"github.com/gorun-ml/gorun/worker/pretrained"
)

// textEngine is the flags that say how a model that writes text is computed.
type textEngine struct {
	generate.Options
	half bool
}

func (e *textEngine) flags(f *pflag.FlagSet) {
	f.BoolVar(&e.half, "bfloat16", false, "keep a text model's matrices in bfloat16: half the memory")
	f.IntVar(&e.Threads, "threads", 0, "`N` threads compute a text model (default: one a core)")
}

// load prepares an open model for writing.
func (e *textEngine) load(file *pretrained.File) (*generate.Model, error) {
	file.BFloat16 = e.half
	return generate.Load(file, e.Options)
}

// chatter gives the tokens of the prompt for a conversation.
type chatter func(context.Context, []chat.Message) ([]int, error)

// chatWith reads a model's chat template. Each conversation is rendered by a process of its own.
func chatWith(file *pretrained.File) (chatter, error) {
	template, err := chat.ReadFiles(file.Path)
	if err != nil {
		return nil, err
	}
	tokenizer, err := file.Tokenizer()
	if err != nil {
		return nil, err
	}
	self, err := itself()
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

// templateName is the command that gorun starts itself with, to render a chat template.
const templateName = "chat-template"

func templateCommand() *cobra.Command {
	return &cobra.Command{
		Use: templateName, Hidden: true, Args: arguments(0, 0),
		RunE: func(*cobra.Command, []string) error { return chat.Confined(os.Stdin, os.Stdout) },
	}
}
