// Package benchcmd implements gorun bench, which measures all-reduce and how a program scales.
package benchcmd

import (
	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// Commands returns gorun bench and the hidden command that its ranks run.
func Commands(env *cli.Env) []*cobra.Command {
	return []*cobra.Command{benchCommand(env), rankCommand()}
}

func benchCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bench {allreduce|scaling} [flags]", Short: "Benchmark all-reduce, or measure how a program scales", DisableFlagsInUseLine: true,
		Example: "  gorun bench scaling -np 1,2,4 train.go",
		Args:    cobra.ArbitraryArgs,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return launcher.Usage("bench " + args[0] + ": unknown benchmark; use gorun bench allreduce or gorun bench scaling")
			}
			return launcher.Usage("bench: missing benchmark name; use gorun bench allreduce or gorun bench scaling")
		},
	}
	cmd.AddCommand(allreduceCommand(env), scalingCommand(env))
	return cmd
}
