package jobcmd

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/queue"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func psCommand() *cobra.Command {
	var asJSON bool
	var finder jobFinder
	cmd := &cobra.Command{
		Use: "ps [--json] [--join HOST[:PORT],...] [JOB]", Short: "List running and queued jobs",
		Args: cmdline.Args(0, 1), DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: `List the jobs running on this host and its cluster, with each rank's host, PID,
generation and last step. Jobs that are waiting for slots follow, in queue order.
JOB limits the list to jobs whose names start with it. With --json, the output is
an array with one object per rank, whose fields are job, rank, host, launcher,
pid, generation, step and, on a cluster, user.`,
		Example: "  gorun ps --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := finder.all(cmd)
			if err != nil {
				return err
			}
			if finder.client == nil { // without a cluster, all jobs are this user's
				for i := range found {
					found[i].User = ""
				}
			}
			var waiting []queue.Turn
			var interrupted []jobstore.Assessment
			if !asJSON && finder.client != nil {
				prefix := strings.Join(args, "")
				waiting, interrupted = finder.waiting(cmd.Context(), prefix), finder.interrupted(cmd.Context(), prefix)
			}
			writeIdle := func() error {
				return errors.Join(writeInterrupted(cmd.OutOrStdout(), interrupted), cluster.WriteWaiting(cmd.OutOrStdout(), waiting))
			}
			if len(args) > 0 {
				all := found
				if found = steer.Match(all, args[0]); len(found) == 0 && len(waiting)+len(interrupted) > 0 {
					return writeIdle()
				}
				if len(found) == 0 {
					_, err := steer.Pick(all, args[0])
					return err
				}
			}
			jobs, failed := steer.States(cmd.Context(), found)
			if asJSON || failed == nil || len(jobs) > 0 { // don't claim that there are no jobs if the query failed
				if err := steer.WriteJobs(cmd.OutOrStdout(), jobs, asJSON, time.Now()); err != nil {
					return err
				}
			}
			if len(waiting)+len(interrupted) > 0 {
				_, _ = fmt.Fprintln(cmd.OutOrStdout()) // writeIdle returns the error
				if err := writeIdle(); err != nil {
					return err
				}
			}
			if failed != nil {
				return &launcher.Refusal{Status: control.StatusTemporary, Text: failed.Error()}
			}
			return nil
		},
	}
	finder.flags(cmd.Flags())
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return cmd
}
