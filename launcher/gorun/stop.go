package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func stopCommand() *cobra.Command {
	var now bool
	var look jobFinder
	cmd := &cobra.Command{
		Use: "stop [--now] [--join HOST[:PORT],...] JOB", Short: "Stop a job", Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: "Stop a job, as a SIGTERM to its gorun does, and wait until it has ended. Ranks save a\n" +
			"checkpoint if they have a folder for it. JOB is a name that gorun ps shows, or the\n" +
			"beginning of one. A job that waits for slots leaves the queue, and a detached job that was\n" +
			"interrupted won't resume.",
		Example: "  gorun stop 7f3a",
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := look.one(cmd, args[0])
			if err != nil {
				if stopped, err := look.stopWaiting(cmd, args[0]); stopped || err != nil {
					return err
				}
				if stopped, err := look.stopInterrupted(cmd, args[0]); stopped || err != nil {
					return err
				}
				if look.client != nil {
					f, err = look.one(cmd, args[0]) // it may have begun meanwhile
				}
			}
			if err != nil {
				return err
			}
			return steer.Stop(cmd.Context(), f, now, myself(), os.Stdout, os.Stderr)
		},
	}
	look.flags(cmd.Flags())
	cmd.Flags().BoolVar(&now, "now", false, "kill its ranks at once, without waiting for a checkpoint")
	return cmd
}

// stopWaiting stops the job of a name that waits for slots, if the name means none that runs.
func (l *jobFinder) stopWaiting(cmd *cobra.Command, name string) (stopped bool, err error) {
	turns := l.waiting(cmd.Context(), name)
	switch {
	case len(turns) == 0 || len(steer.Match(l.found, name)) > 0:
		return false, nil
	case len(turns) > 1:
		return false, launcher.Usage(fmt.Sprintf("job %s: %d that wait have a name like that: choose one of those that gorun ps shows", name, len(turns)))
	}
	t := turns[0].Ticket
	if stopped, err = l.client.Stop(cmd.Context(), t, myself()); err != nil {
		return false, &launcher.Refusal{Status: cluster.Status(err), Text: fmt.Sprintf("job %s waits through host %s: %v: end it by Ctrl-C where it was started", t.Job, t.Host, err)}
	}
	if stopped {
		_, err = fmt.Fprintf(os.Stdout, "job %s was stopped while it waited\n", t.Job)
	}
	return stopped, err
}
