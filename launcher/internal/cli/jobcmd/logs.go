package jobcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func logsCommand() *cobra.Command {
	var o steer.LogOptions
	var rank, last int
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "logs [-f] [--rank N] [--tail N] [--join HOST[:PORT],...] JOB", Short: "Show the output of a job's ranks",
		Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: `Print the output of a job's ranks, with each line prefixed by its rank. Their
standard output and standard error go to the corresponding streams of this
command. The most recent 64 MiB of a job's output are kept. JOB is a name from
gorun ps, or a prefix of one.`,
		Example: "  gorun logs -f --rank 0 7f3a",
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, n := range []struct {
				flag  string
				value int
				into  **int
			}{{"rank", rank, &o.Rank}, {"tail", last, &o.Last}} {
				if !cmd.Flags().Changed(n.flag) {
					continue
				}
				if n.value < 0 {
					return launcher.Usage(fmt.Sprintf("--%s %d: want 0 or more", n.flag, n.value))
				}
				*n.into = &n.value
			}
			f, err := finder.one(cmd, args[0])
			if err != nil {
				return err
			}
			return steer.Logs(cmd.Context(), f, o, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	finder.flags(cmd.Flags())
	f := cmd.Flags()
	f.BoolVarP(&o.Follow, "follow", "f", false, "keep printing output until the job ends")
	f.IntVar(&rank, "rank", 0, "show only the output of rank `N`")
	f.IntVar(&last, "tail", 0, "start with the last `N` lines")
	return cmd
}
