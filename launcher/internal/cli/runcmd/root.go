// Package runcmd implements the root command, gorun PROGRAM, which launches a job. It defines the job flags that
// other commands reuse, and the commands node, help, version and completion.
package runcmd

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/cli/hostsel"
)

// Root returns the root command, with the subcommands that the functions in groups return. It sets env.JobFlags before
// it calls them.
func Root(env *cli.Env, groups ...func(*cli.Env) []*cobra.Command) *cobra.Command {
	selector := hostsel.New(env)
	root := &cobra.Command{
		Use:                   "gorun [flags] PROGRAM [ARGS...]",
		Short:                 "Launch fault-tolerant distributed training jobs",
		Long:                  long,
		Example:               examples,
		Version:               cli.Version(),
		Args:                  cobra.ArbitraryArgs,
		SilenceErrors:         true,
		SilenceUsage:          true,
		DisableFlagsInUseLine: true,
		RunE:                  func(cmd *cobra.Command, args []string) error { return run(env, selector, cmd, args) },
		ValidArgsFunction: func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			return nil, cobra.ShellCompDirectiveDefault // files
		},
	}
	addJobFlags(env, root)
	completeJobFlags(root)
	root.SetFlagErrorFunc(cmdline.FlagError)
	root.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName { // accept underscores, as torchrun does
		return pflag.NormalizedName(strings.ReplaceAll(name, "_", "-"))
	})
	root.SetVersionTemplate("{{.Version}}\n")

	env.JobFlags = root.Flags()
	root.AddCommand(versionCommand(), nodeCommand(env))
	for _, commands := range groups {
		root.AddCommand(commands(env)...)
	}
	selector.AddTorchrunFlags(root.Flags()) // added last, so that subcommands share only the other flags
	root.SetHelpCommand(helpCommand())
	addCompletionCommand(root)
	root.SetHelpTemplate(strings.Replace(helpTemplate, "COMMANDS", formatCommands(root), 1))
	return root
}

// Execute runs a command line, given without the name of the executable, and returns the exit status. If the command
// fails, Execute reports the error. root must have been built for env.
func Execute(env *cli.Env, root *cobra.Command, args []string) int {
	if len(args) == 1 && args[0] == hostsel.ProxyFlag {
		return hostsel.ServeProxy(env)
	}
	root.SetArgs(cmdline.Normalize(root, args))
	ran, err := root.ExecuteC()
	if err == nil {
		return env.Status
	}
	refusal, ok := errors.AsType[*launcher.Refusal](err)
	if !ok {
		refusal = &launcher.Refusal{Status: cli.StatusOf(err), Text: err.Error()}
	}
	env.Options.Stderr, env.Options.Environ = os.Stderr, os.Environ()
	env.Options.Failure = failureFile(ran)
	return env.Options.Refuse(refusal)
}

// addCompletionCommand adds cobra's completion command, and makes it reject shells that it doesn't know.
func addCompletionCommand(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	if completion, _, err := root.Find([]string{"completion"}); err == nil {
		completion.Example = "  source <(gorun completion bash)"
		completion.Args = cobra.ArbitraryArgs
		completion.RunE = func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return launcher.Usage(fmt.Sprintf("completion: unsupported shell %q; use bash, zsh, fish or powershell", args[0]))
			}
			return cmd.Help()
		}
	}
}
