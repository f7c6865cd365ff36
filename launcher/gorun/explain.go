package main

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/steer"
)

func explainCommand() *cobra.Command {
	var asJSON bool
	var look jobFinder
	cmd := &cobra.Command{
		Use: "explain [--json] [--join HOST[:PORT],...] {JOB|FILE}", Short: "Tell a job's story", Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: "Tell what has happened to a job that runs, or that has ended: when its generations came and\n" +
			"why, who was lost and how, what that cost, checkpoints, and in the last line how it ended.\n" +
			"JOB is a name as gorun said it when the job began, or the beginning of one; FILE, with a dot\n" +
			"or a slash in its name, has what gorun events --json has written.",
		Example: "  gorun explain 7f3a",
		RunE: func(cmd *cobra.Command, args []string) error {
			name, w := args[0], cmd.OutOrStdout()
			if strings.ContainsAny(name, "./") {
				return steer.ExplainFile(name, asJSON, w)
			}
			all, err := look.all(cmd)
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
				if story, missing := look.past(cmd, name); missing == nil { // it has ended, and who kept it is out of reach
					return steer.ExplainPast(name, bytes.NewReader(story), asJSON, w)
				}
				return err
			}
			story, err := look.past(cmd, name)
			if err != nil {
				return cmp.Or(look.unbegun(cmd.Context(), name), err)
			}
			return steer.ExplainPast(name, bytes.NewReader(story), asJSON, w)
		},
	}
	look.flags(cmd.Flags())
	cmd.Flags().BoolVar(&asJSON, "json", false, "for machines")
	return cmd
}
