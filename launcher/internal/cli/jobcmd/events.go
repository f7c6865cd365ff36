package jobcmd

import (
	"bytes"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/steer"
)

func eventsCommand() *cobra.Command {
	var follow, asJSON bool
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "events [-f] [--json] [--join HOST[:PORT],...] JOB", Short: "Show a job's event log",
		Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: `Print a job's events, one per line: its start, each new generation (a change of
membership) and its cause, lost ranks and hosts, checkpoints, stop requests and
the job's end. With --json, each line is an object with the fields t, job,
event, generation, size, step, rank, host and detail, plus status at the end.
JOB is a name from gorun ps, or a prefix of one.`,
		Example: "  gorun events -f 7f3a",
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := finder.one(cmd, args[0])
			if err != nil {
				story, missing := finder.pastEvents(cmd, args[0])
				if missing != nil {
					return err
				}
				return steer.PastEvents(args[0], bytes.NewReader(story), asJSON, cmd.OutOrStdout())
			}
			return steer.Events(cmd.Context(), f, follow, asJSON, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	finder.flags(cmd.Flags())
	f := cmd.Flags()
	f.BoolVarP(&follow, "follow", "f", false, "keep printing events until the job ends")
	f.BoolVar(&asJSON, "json", false, "print one JSON object per line")
	return cmd
}
