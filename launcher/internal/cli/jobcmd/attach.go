package jobcmd

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func attachCommand(env *cli.Env) *cobra.Command {
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "attach [--join HOST[:PORT],...] JOB", Short: "Attach to a running job and show its live output",
		Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: `Show a job's output as the terminal that started it does, until the job ends,
and exit with the job's exit status. Ctrl-C detaches with exit status 130 and
leaves the job running. JOB is a name from gorun ps, or a prefix of one.`,
		Example: "  gorun attach 7f3a",
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := finder.one(cmd, args[0])
			if err != nil {
				return err
			}
			env.Listen()
			env.Status, err = steer.Attach(cmd.Context(), f, env.Signals, os.Stdout, os.Stderr)
			return err
		},
	}
	finder.flags(cmd.Flags())
	return cmd
}
