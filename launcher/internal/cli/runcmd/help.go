package runcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
)

const long = `gorun is a fault-tolerant runtime for distributed training. It runs PROGRAM (a
.go or .py file, a Go package or any executable) with ARGS on several ranks:`

const examples = `  gorun -np 4 train.go --epochs 3      build once, then train on 4 ranks
  gorun -np 4 train.py                 Python, with RANK and WORLD_SIZE set`

const helpTemplate = `{{if .HasParent}}{{or .Long .Short}}

Usage: {{.UseLine}}
{{else}}Usage: gorun [flags] PROGRAM [ARGS...]          (gorun --help-all: all flags)
       gorun COMMAND [--help]

{{.Long}}
{{.Example}}
{{end}}{{if and .HasParent .HasExample}}For example:{{.Example}}
{{end}}{{if .HasAvailableLocalFlags}}
{{.LocalFlags.FlagUsages | trimTrailingWhitespaces}}
{{end}}{{if not .HasParent}}COMMANDS{{end}}`

// helpCommand returns gorun help COMMAND, which is equivalent to gorun COMMAND --help.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use: "help [COMMAND]", Short: "Show help for a command", Hidden: true,
		Example: "  gorun help logs",
		RunE: func(cmd *cobra.Command, args []string) error {
			about, rest, err := cmd.Root().Find(args)
			if err != nil {
				return err
			}
			if len(rest) > 0 && rest[0] == "flags" {
				return showAll(cmd.Root())
			}
			if len(rest) > 0 {
				text := fmt.Sprintf("help %s: unknown command; gorun --help lists the commands", rest[0])
				if name := cmdline.LikelyCommand(rest[0], true, cmdline.CommandNames(cmd.Root())); name != "" {
					text = fmt.Sprintf("help %s: unknown command; did you mean gorun %s?", rest[0], name)
				}
				return launcher.Usage(text)
			}
			about.InitDefaultHelpFlag() // as with --help
			return about.Help()
		},
	}
}

// showAll prints a summary of every command, and all job flags.
func showAll(root *cobra.Command) error {
	const format = "Usage: gorun [flags] PROGRAM [ARGS...]\n       gorun COMMAND [--help]\n\n%s\n%s\n%s%s"
	_, err := fmt.Fprintf(root.OutOrStdout(), format, root.Long, root.Example, formatCommands(root), formatFlags(root.Flags()))
	return err
}

func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version of gorun", Args: cmdline.Args(0, 0), DisableFlagsInUseLine: true,
		Example: "  gorun version",
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), cli.Version())
			return err
		},
	}
}
