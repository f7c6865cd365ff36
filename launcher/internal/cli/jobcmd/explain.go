package jobcmd

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/steer"
)

func explainCommand() *cobra.Command {
	var asJSON bool
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "explain [--json] [--join HOST[:PORT],...] {JOB|FILE}", Short: "Summarize a job's failures, recoveries and outcome",
		Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: `Summarize the history of a running or finished job: when and why its membership
changed, which ranks and hosts were lost and at what cost, its checkpoints, and,
on the last line, how it ended. JOB is the name that gorun printed when the job
started, or a prefix of it. FILE holds the output of gorun events --json, and
its name must contain a dot or a slash.`,
		Example: "  gorun explain 7f3a",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, w := args[0], cmd.OutOrStdout()
			if strings.ContainsAny(name, "./") {
				return steer.ExplainFile(name, asJSON, w)
			}
			all, err := finder.all(cmd)
			if err != nil {
				return err
			}
			if len(steer.Match(all, name)) > 0 {
				f, err := steer.Pick(all, name)
				if err != nil {
					return err
				}
				err = steer.Explain(cmd.Context(), f, asJSON, w)
				if err == nil {
					return nil
				}
				if story, missing := finder.pastEvents(cmd, name); missing == nil { // the job has ended and its coordinator is unreachable
					return steer.ExplainPast(name, bytes.NewReader(story), asJSON, w)
				}
				return err
			}
			story, err := finder.pastEvents(cmd, name)
			if err != nil {
				return cmp.Or(finder.notRunning(cmd.Context(), name), err)
			}
			return steer.ExplainPast(name, bytes.NewReader(story), asJSON, w)
		},
	}
	finder.flags(cmd.Flags())
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}
