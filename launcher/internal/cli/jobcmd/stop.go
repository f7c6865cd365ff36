package jobcmd

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func stopCommand() *cobra.Command {
	var now bool
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "stop [--now] [--join HOST[:PORT],...] JOB", Short: "Stop a job", Args: oneJob, DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: `Stop a job, as sending SIGTERM to its launcher does, and wait until it has ended.
The ranks save a checkpoint first if the job has a checkpoint directory. A queued
job is removed from the queue, and an interrupted detached job will not resume.
JOB is a name from gorun ps, or a prefix of one.`,
		Example: "  gorun stop 7f3a",
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := finder.one(cmd, args[0])
			if err != nil {
				if stopped, err := finder.stopWaiting(cmd, args[0]); stopped || err != nil {
					return err
				}
				if stopped, err := finder.stopInterrupted(cmd, args[0]); stopped || err != nil {
					return err
				}
				if finder.client != nil {
					f, err = finder.one(cmd, args[0]) // the job may have started in the meantime
				}
			}
			if err != nil {
				return err
			}
			return steer.Stop(cmd.Context(), f, now, cli.UserAtHost(), os.Stdout, os.Stderr)
		},
	}
	finder.flags(cmd.Flags())
	cmd.Flags().BoolVar(&now, "now", false, "kill the ranks immediately, without waiting for a checkpoint")
	return cmd
}

// stopWaiting stops the queued job that name matches, unless name also matches a running job.
func (l *jobFinder) stopWaiting(cmd *cobra.Command, name string) (stopped bool, err error) {
	turns := l.waiting(cmd.Context(), name)
	switch {
	case len(turns) == 0 || len(steer.Match(l.found, name)) > 0:
		return false, nil
	case len(turns) > 1:
		return false, launcher.Usage(fmt.Sprintf("job %s: matches %d queued jobs; use a full name from gorun ps", name, len(turns)))
	}
	t := turns[0].Ticket
	if stopped, err = l.client.Stop(cmd.Context(), t, cli.UserAtHost()); err != nil {
		return false, &launcher.Refusal{Status: cluster.Status(err), Text: fmt.Sprintf(
			"job %s is queued through host %s: %v; stop it with Ctrl-C where it was started", t.Job, t.Host, err)}
	}
	if stopped {
		_, err = fmt.Fprintf(os.Stdout, "job %s was stopped while it was queued\n", t.Job)
	}
	return stopped, err
}
