// Package steer (implementation detail) is the client for inspecting and controlling running jobs. It implements the
// commands ps, logs, events, explain, trace, attach, stop, resize and drain.
//
// Start with FindHere to list the jobs on this host and Pick to select one. Then pass the result to a function such
// as Logs, Stop or Resize.
package steer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/joblist"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Found identifies a running job, on this host or another, and holds what is needed to connect to its launcher.
type Found struct {
	joblist.Entry
	Host string // the launcher's host
	Here bool   // the launcher runs on this host
}

// FindHere returns this user's jobs on this host, as listed in the given runtime directory.
func FindHere(runtime string) ([]Found, error) {
	entries, err := joblist.Read(runtime)
	if err != nil {
		return nil, err
	}
	host, _ := os.Hostname()
	var all []Found
	for _, e := range entries {
		all = Add(all, []Found{{Entry: e, Host: host, Here: true}}) // deduplicate the coordinator replicas of a job
	}
	return all, nil
}

// Add merges two lists of jobs. It appends to jobs each element of others that is not already in it.
func Add(jobs, others []Found) []Found {
	for _, f := range others {
		if !slices.ContainsFunc(jobs, func(g Found) bool { return g.Seed == f.Seed }) {
			jobs = append(jobs, f)
		}
	}
	return jobs
}

// Match returns the jobs that are named name or, if there are none, the jobs whose names start with name.
func Match(jobs []Found, name string) []Found {
	named := func(same func(job string) bool) (all []Found) {
		for _, f := range jobs {
			if same(f.Job) {
				all = append(all, f)
			}
		}
		return all
	}
	if all := named(func(job string) bool { return job == name }); len(all) > 0 {
		return all
	}
	return named(func(job string) bool { return strings.HasPrefix(job, name) })
}

// Pick returns the job that matches a name or name prefix. It returns an error unless exactly one job matches.
func Pick(jobs []Found, name string) (Found, error) {
	all := Match(jobs, name)
	switch {
	case len(all) == 1:
		return all[0], nil
	case len(jobs) == 0:
		return Found{}, words.Refuse("job %s: no jobs are running", name)
	case len(all) == 0:
		return Found{}, words.Refuse("job %s: no such job; running jobs: %s", name, listed(jobs))
	}
	return Found{}, words.Refuse("job %s: matches %d jobs; choose one of %s", name, len(all), listed(all))
}

// maxListed is the maximum number of jobs that an error message lists.
const maxListed = 16

func listed(jobs []Found) string {
	var names []string
	for _, f := range jobs[:min(len(jobs), maxListed)] {
		names = append(names, f.Job+" on "+f.Host)
	}
	if more := len(jobs) - len(names); more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}

// Visit connects to the job's launcher.
func (f Found) Visit(ctx context.Context) (*control.Visitor, error) {
	if !f.Here && f.Local() {
		return nil, &words.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf(
			"job %s listens only on %s of host %s; run this command there, or start the job with --bind and that host's address", f.Job, f.Broker, f.Host)}
	}
	v, err := control.Visit(ctx, f.Job, f.Broker, f.Seed)
	if err != nil {
		return nil, f.unanswered(err)
	}
	return v, nil
}

// unanswered converts a failed request to the launcher into an error with advice and an exit status.
func (f Found) unanswered(err error) error {
	r := &words.Refusal{Status: control.StatusTemporary}
	who := fmt.Sprintf("job %s: its launcher (pid %d on %s)", f.Job, f.PID, f.Host)
	switch {
	case f.Here && process.Paused(f.PID):
		r.Text = fmt.Sprintf("job %s is paused: continue it with fg, or kill -CONT %d", f.Job, f.PID)
		if f.Keeper != "" { // a coordinator is not a shell job, so fg would not work
			r.Text = fmt.Sprintf("job %s is paused: continue it with kill -CONT %d", f.Job, f.PID)
		}
	case errors.Is(err, control.ErrUnreachable):
		r.Status = control.StatusNoHost
		r.Text = fmt.Sprintf("%s %v: is it still running?", who, err)
	case errors.Is(err, control.ErrAuth):
		r.Status = control.StatusAuth
		r.Text = fmt.Sprintf("%s: %v", who, err)
	case errors.Is(err, control.ErrSilent):
		r.Text = fmt.Sprintf("%s %v: it may be stopped, or its host overloaded: try again", who, err)
	case errors.Is(err, control.ErrLost):
		r.Text = fmt.Sprintf("%s has exited or is unreachable: %v", who, err)
	default:
		r.Text = fmt.Sprintf("%s: %v", who, err)
	}
	return r
}
