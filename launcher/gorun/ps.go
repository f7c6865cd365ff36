package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/queue"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func psCommand() *cobra.Command {
	var asJSON bool
	var look jobFinder
	cmd := &cobra.Command{
		Use: "ps [--json] [--join HOST[:PORT],...] [JOB]", Short: "Show the jobs that are running", Args: arguments(0, 1), DisableFlagsInUseLine: true, ValidArgsFunction: jobNames,
		Long: "Show the jobs that are running, here and on the hosts of the cluster, and each rank's\n" +
			"host, pid, generation and last step; then those that wait for slots, the next one first.\n" +
			"JOB is a job's name, or the beginning of some.\n" +
			"With --json it is one array with an object a rank:\n" +
			"job rank host launcher pid generation step, and on a cluster user.",
		Example: "  gorun ps --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := look.all(cmd)
			if err != nil {
				return err
			}
			if look.client == nil { // all are this user's
				for i := range found {
					found[i].User = ""
				}
			}
			var waiting []queue.Turn
			var interrupted []jobstore.Assessment
			if prefix := strings.Join(args, ""); !asJSON && look.client != nil {
				waiting, interrupted = look.waiting(cmd.Context(), prefix), look.interrupted(cmd.Context(), prefix)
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
			if asJSON || failed == nil || len(jobs) > 0 { // else it is not so that there are none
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
	look.flags(cmd.Flags())
	cmd.Flags().BoolVar(&asJSON, "json", false, "for machines")
	return cmd
}
