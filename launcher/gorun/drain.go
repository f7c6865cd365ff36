package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/queue"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/words"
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

const (
	vacateWithin = 15 * time.Second // for jobs that are starting or ending to answer, or to free their slots
	vacateLook   = 200 * time.Millisecond
)

// drain has all jobs leave a host, and keeps new ones from it.
func (l *jobFinder) drain(cmd *cobra.Command, host string, undo bool) error {
	l.joinOwnCluster()
	var client *cluster.Client
	reopen := func() error { return nil }
	if l.hasCluster() {
		var err error
		if client, err = find(cmd.Context(), l.join, l.key, ""); err != nil {
			return err
		}
		if err := client.Drain(cmd.Context(), host, undo); err != nil {
			return clusterRefusal(err)
		}
		if !undo && !slices.ContainsFunc(client.Hosts(), func(h cluster.HostInfo) bool { return h.Name == host && h.Drained }) {
			reopen = func() error { return client.Drain(cmd.Context(), host, true) }
		}
	}
	d := draining{look: l, cmd: cmd, request: control.DrainRequest{Host: host, Undo: undo, Closed: client != nil && !undo, By: myself()}}
	err := d.askAll()
	if err == nil && d.request.Closed {
		err = d.confirm(client)
	}
	if d.stays {
		if stuck := reopen(); stuck != nil {
			return errors.Join(err, clusterRefusal(stuck))
		}
	}
	if err != nil {
		return err
	}
	if client == nil && len(d.done) == 0 {
		return launcher.Usage(fmt.Sprintf("host %s: none of %d jobs uses it", host, len(d.jobs)))
	}
	state := "is drained"
	if undo {
		state = "may be used"
	}
	_, err = fmt.Fprintf(os.Stdout, "host %s %s\n", host, state)
	return err
}

// joinOwnCluster makes a host without an agent ask the cluster on which this user's jobs run, if there is one.
func (l *jobFinder) joinOwnCluster() {
	if l.hasCluster() {
		return
	}
	own, _ := steer.FindHere(steer.RuntimeFolder(os.LookupEnv)) // all reports the error
	if i := slices.IndexFunc(own, func(f steer.Found) bool { return f.Agents != "" }); i >= 0 {
		l.join = strings.Split(own[i].Agents, ",")
	}
}

// draining is the progress of one gorun drain.
type draining struct {
	look    *jobFinder
	cmd     *cobra.Command
	request control.DrainRequest

	jobs  []steer.Found // as they were last listed
	done  []string      // names of the jobs that have done what was asked
	stays bool          // a job can't leave the host
}

// askAll asks the jobs that are not done yet. It returns the last error, and prints the others.
func (d *draining) askAll() (failed error) {
	if d.jobs, failed = d.look.all(d.cmd); failed != nil {
		return failed
	}
	for _, f := range d.jobs {
		if slices.Contains(d.done, f.Job) || !f.Here && f.Local() && f.Launcher == "" && f.Host != d.request.Host {
			continue // a job on the loopback address of another host has no ranks here
		}
		err := d.look.drainJob(d.cmd, f, d.request)
		d.stays = d.stays || isUsage(err)
		switch {
		case errors.Is(err, steer.ErrAbsent):
		case err != nil && failed != nil:
			_, _ = fmt.Fprintf(d.cmd.ErrOrStderr(), "gorun: %v\n", failed) // there is nowhere else to say it
			failed = err
		case err != nil:
			failed = err
		default:
			d.done = append(d.done, f.Job)
		}
	}
	return failed
}

// confirm returns when every job that holds slots of the host has left it. The host's agent knows them all,
// also those that were not listed or had not begun when they were asked. These are asked again.
func (d *draining) confirm(client *cluster.Client) error {
	ctx, host := d.cmd.Context(), d.request.Host
	for began := time.Now(); ; {
		holds, err := client.Holds(ctx, host)
		if err != nil {
			return clusterRefusal(err)
		}
		i := slices.IndexFunc(holds, func(h queue.Hold) bool { return !slices.Contains(d.done, h.Job) })
		if i < 0 {
			return nil
		}
		if h := holds[i]; time.Since(began) > vacateWithin {
			return &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
				"host %s is not drained: job %s of %s still has %s there and can't be asked to leave: stop the job, or send SIGTERM to the host's agent, which moves its ranks",
				host, h.Job, cmp.Or(h.User, "an unknown user"), words.Plural(h.Slots, "slot"))}
		}
		select {
		case <-time.After(vacateLook):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := d.askAll(); err != nil {
			return err
		}
	}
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
