package main

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/steer"
)

func drainCommand() *cobra.Command {
	var look jobFinder
	var job string
	var undo bool
	cmd := &cobra.Command{
		Use: "drain [--undo] [--job JOB] [--join HOST[:PORT],...] HOST", Short: "Have ranks leave a host", DisableFlagsInUseLine: true,
		Long: "Have ranks leave a host without a failed step, and wait until they have: they go on on other\n" +
			"hosts or, where --min-np allows it, there are fewer. Nothing is started on the host until\n" +
			"gorun drain --undo, or until its gorun agent is started anew.",
		Example: "  gorun drain h2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return launcher.Usage("gorun drain: want one HOST, as gorun ps and gorun hosts name it")
			}
			if job != "" {
				f, err := look.one(cmd, job)
				if err == nil {
					err = steer.Drain(cmd.Context(), f, control.DrainRequest{Host: args[0], Undo: undo, By: myself()}, os.Stdout, os.Stderr)
				}
				if errors.Is(err, steer.ErrAbsent) {
					return launcher.Usage(err.Error())
				}
				return err
			}
			return look.drain(cmd, args[0], undo)
		},
	}
	look.flags(cmd.Flags())
	cmd.Flags().StringVar(&job, "job", "", "only the ranks of `JOB`; others may be started there")
	cmd.Flags().BoolVar(&undo, "undo", false, "let ranks come back")
	return cmd
}

// drain has all jobs leave a host, and keeps new ones from it.
func (l *jobFinder) drain(cmd *cobra.Command, host string, undo bool) error {
	known, closed, reopen := false, false, func() error { return nil }
	if len(l.join) > 0 || cluster.Here(steer.RuntimeFolder(os.LookupEnv)) {
		client, err := find(cmd.Context(), l.join, l.key, "")
		if err != nil {
			return err
		}
		if err := client.Drain(cmd.Context(), host, undo); err != nil {
			return clusterRefusal(err)
		}
		known, closed = true, !undo
		if !undo && !slices.ContainsFunc(client.Hosts(), func(h cluster.HostInfo) bool { return h.Name == host && h.Drained }) {
			reopen = func() error { return client.Drain(cmd.Context(), host, true) }
		}
	}
	jobs, err := l.all(cmd)
	if err != nil {
		return err
	}
	var failed error
	stays := false // a job can't leave it
	for _, f := range jobs {
		err := l.drainJob(cmd, f, control.DrainRequest{Host: host, Undo: undo, Closed: closed, By: myself()})
		stays = stays || isUsage(err)
		switch {
		case errors.Is(err, steer.ErrAbsent):
		case err != nil && failed != nil:
			_, _ = fmt.Fprintf(cmd.ErrOrStderr(), "gorun: %v\n", failed) // there is nowhere else to say it
			failed = err
		case err != nil:
			failed = err
		default:
			known = true
		}
	}
	if stays {
		if err := reopen(); err != nil {
			return errors.Join(failed, clusterRefusal(err))
		}
	}
	if failed == nil && !known {
		return launcher.Usage(fmt.Sprintf("host %s: none of %d jobs uses it", host, len(jobs)))
	}
	if failed == nil {
		state := "is drained"
		if undo {
			state = "may be used"
		}
		_, failed = fmt.Fprintf(os.Stdout, "host %s %s\n", host, state)
	}
	return failed
}

// isUsage says whether a job has refused what it was asked.
func isUsage(err error) bool {
	refused, ok := errors.AsType[*launcher.Refusal](err)
	return ok && refused.Status == control.StatusUsage
}

// drainJob asks one job. One that doesn't answer is looked for again, because the job may have ended since it was found.
func (l *jobFinder) drainJob(cmd *cobra.Command, f steer.Found, q control.DrainRequest) error {
	err := steer.Drain(cmd.Context(), f, q, os.Stdout, os.Stderr)
	if err == nil || isUsage(err) || errors.Is(err, steer.ErrAbsent) {
		return err
	}
	jobs, unlisted := l.all(cmd)
	switch {
	case unlisted != nil:
		return err
	case !slices.ContainsFunc(jobs, func(g steer.Found) bool { return g.Seed == f.Seed }):
		return steer.ErrAbsent
	case !q.Undo: // it may have waited for long
		return err
	}
	return steer.Drain(cmd.Context(), f, q, os.Stdout, os.Stderr) // keepers stay listed, and tell of the end
}
