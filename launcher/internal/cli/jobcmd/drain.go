package jobcmd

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
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/queue"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/words"
)

func drainCommand() *cobra.Command {
	var finder jobFinder
	var job string
	var undo bool
	cmd := &cobra.Command{
		Use: "drain [--undo] [--job JOB] [--join HOST[:PORT],...] HOST", Short: "Move ranks off a host without failing a step", DisableFlagsInUseLine: true,
		Long: `Move all ranks off a host without failing a step, and wait until they have left.
The ranks continue on other hosts, or the job shrinks if --min-np allows it.
Nothing new is started on the host until you run gorun drain --undo or restart
its agent.`,
		Example: "  gorun drain h2",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return launcher.Usage("gorun drain: want one HOST, as shown by gorun ps or gorun hosts")
			}
			if job != "" {
				f, err := finder.one(cmd, job)
				if err == nil {
					err = steer.Drain(cmd.Context(), f, control.DrainRequest{Host: args[0], Undo: undo, By: cli.UserAtHost()}, os.Stdout, os.Stderr)
				}
				if errors.Is(err, steer.ErrAbsent) {
					return launcher.Usage(err.Error())
				}
				return err
			}
			return finder.drain(cmd, args[0], undo)
		},
	}
	finder.flags(cmd.Flags())
	cmd.Flags().StringVar(&job, "job", "", "drain only the ranks of `JOB`; other jobs may still use the host")
	cmd.Flags().BoolVar(&undo, "undo", false, "allow ranks on the host again")
	return cmd
}

const (
	vacateTimeout = 15 * time.Second // how long gorun drain waits for starting or ending jobs to respond or free their slots
	vacatePoll    = 200 * time.Millisecond
)

// drain moves all jobs off a host and keeps new jobs from starting there. If undo is set, it allows jobs on the
// host again.
func (l *jobFinder) drain(cmd *cobra.Command, host string, undo bool) error {
	l.joinOwnCluster()
	var client *cluster.Client
	reopen := func() error { return nil }
	if l.hasCluster() {
		var err error
		if client, err = cli.FindCluster(cmd.Context(), l.join, l.key, ""); err != nil {
			return err
		}
		if err := client.Drain(cmd.Context(), host, undo); err != nil {
			return cli.ClusterRefusal(err)
		}
		if !undo && !slices.ContainsFunc(client.Hosts(), func(h cluster.HostInfo) bool { return h.Name == host && h.Drained }) {
			reopen = func() error { return client.Drain(cmd.Context(), host, true) }
		}
	}
	d := drainState{finder: l, cmd: cmd, request: control.DrainRequest{Host: host, Undo: undo, Closed: client != nil && !undo, By: cli.UserAtHost()}}
	err := d.askAll()
	if err == nil && d.request.Closed {
		err = d.confirm(client)
	}
	if d.rejected {
		if stuck := reopen(); stuck != nil {
			return errors.Join(err, cli.ClusterRefusal(stuck))
		}
	}
	if err != nil {
		return err
	}
	if client == nil && len(d.done) == 0 {
		return launcher.Usage(fmt.Sprintf("host %s: not used by any of the %d jobs", host, len(d.jobs)))
	}
	state := "is drained"
	if undo {
		state = "may be used"
	}
	_, err = fmt.Fprintf(os.Stdout, "host %s %s\n", host, state)
	return err
}

// joinOwnCluster finds a cluster to query if l has none. It looks for a job that is listed on this host and runs on
// a cluster, and makes l query that job's cluster agents.
func (l *jobFinder) joinOwnCluster() {
	if l.hasCluster() {
		return
	}
	own, _ := steer.FindHere(steer.RuntimeFolder(os.LookupEnv)) // l.all reports the error
	if i := slices.IndexFunc(own, func(f steer.Found) bool { return f.Agents != "" }); i >= 0 {
		l.join = strings.Split(own[i].Agents, ",")
	}
}

// drainState tracks which jobs have left the host during one gorun drain command.
type drainState struct {
	finder  *jobFinder
	cmd     *cobra.Command
	request control.DrainRequest

	jobs     []steer.Found // the running jobs, as last listed
	done     []string      // names of the jobs that have completed the drain request
	rejected bool          // some job rejected the request, so it stays on the host
}

// askAll sends the drain request to each running job that has not completed it yet. It returns the last error and
// prints any earlier ones.
func (d *drainState) askAll() (failed error) {
	if d.jobs, failed = d.finder.all(d.cmd); failed != nil {
		return failed
	}
	for _, f := range d.jobs {
		if slices.Contains(d.done, f.Job) || !f.Here && f.Local() && f.Launcher == "" && f.Host != d.request.Host {
			continue // a job on the loopback address of another host has no ranks here
		}
		err := d.finder.drainJob(d.cmd, f, d.request)
		d.rejected = d.rejected || isUsage(err)
		switch {
		case errors.Is(err, steer.ErrAbsent):
		case err != nil && failed != nil:
			_, _ = fmt.Fprintf(d.cmd.ErrOrStderr(), "gorun: %v\n", failed) // nowhere to report a write error
			failed = err
		case err != nil:
			failed = err
		default:
			d.done = append(d.done, f.Job)
		}
	}
	return failed
}

// confirm waits until every job that holds slots on the host being drained has left it. It asks the host's cluster
// agent, which also knows of jobs that the drain request missed because they were not in the job list or had not
// started yet. While such jobs remain, confirm keeps sending the request.
func (d *drainState) confirm(client *cluster.Client) error {
	ctx, host := d.cmd.Context(), d.request.Host
	for began := time.Now(); ; {
		holds, err := client.Holds(ctx, host)
		if err != nil {
			return cli.ClusterRefusal(err)
		}
		i := slices.IndexFunc(holds, func(h queue.Hold) bool { return !slices.Contains(d.done, h.Job) })
		if i < 0 {
			return nil
		}
		h := holds[i]
		if time.Since(began) > vacateTimeout {
			return &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
				"host %s is not drained: job %s of %s still has %s there and cannot be told to leave; "+
					"stop the job, or send SIGTERM to the host's agent, which moves its ranks",
				host, h.Job, cmp.Or(h.User, "an unknown user"), words.Plural(h.Slots, "slot"))}
		}
		select {
		case <-time.After(vacatePoll):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err := d.askAll(); err != nil {
			return err
		}
	}
}

// isUsage reports whether err is a [launcher.Refusal] with the exit status for usage errors, as when a job rejects
// a drain request.
func isUsage(err error) bool {
	refused, ok := errors.AsType[*launcher.Refusal](err)
	return ok && refused.Status == control.StatusUsage
}

// drainJob sends the drain request q to job f. If the job does not respond, drainJob looks it up again, because it
// may have ended in the meantime.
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
	case !q.Undo: // the first attempt may already have waited a long time
		return err
	}
	return steer.Drain(cmd.Context(), f, q, os.Stdout, os.Stderr) // a coordinator stays listed after its job ends, and reports that
}
