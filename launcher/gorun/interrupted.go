package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/cluster"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/words"
	"github.com/gorun-ml/gorun/worker/checkpoint"
)

const (
	findRunWithin = 30 * time.Second // for an object store to list a job's checkpoints
	relistWithin  = 30 * time.Second // for a job that is resuming to be listed
	relistLook    = 200 * time.Millisecond
)

// storesOf returns the folder in which the hosts of a cluster store detached jobs.
func storesOf(key cluster.Key) string {
	return jobstore.Folder(journal.StateFolder(os.LookupEnv), key.ID())
}

// newResumer returns the part of an agent that resumes detached jobs. addr tells the agent's address once it listens.
func newResumer(o cluster.Options, keyFile string, addr func() string) (*launcher.Resumer, error) {
	version, err := fullVersion()
	if err != nil {
		return nil, err
	}
	own := func() *roster {
		r := newRoster(nil, keyFile)
		r.ask = []string{addr()}
		return r
	}
	return &launcher.Resumer{
		Host: o.Name, Bind: o.Bind, Stores: storesOf(o.Key), StoreKey: o.Key.StoreKey(), State: journal.StateFolder(os.LookupEnv), Version: version, Log: o.Log, FindRun: findRun,
		Reach: func() launcher.Reach { return own().lasting() },
		Ask: func(ctx context.Context, query []byte) map[string][]byte {
			r := own()
			if _, err := r.all(ctx); err != nil {
				return nil // the resumer asks again
			}
			return r.known().Stored(ctx, query)
		},
	}, nil
}

// findRun returns the run of which a job has written checkpoints to dir, or "" if it has written none.
func findRun(ctx context.Context, dir, job string, environ []string) (string, error) {
	a, err := checkpoint.Open(dir, func(name string) (string, bool) {
		for _, v := range slices.Backward(environ) {
			if value, ok := strings.CutPrefix(v, name+"="); ok {
				return value, true
			}
		}
		return os.LookupEnv(name)
	})
	if err != nil {
		return "", err
	}
	defer a.Close()
	ctx, cancel := context.WithTimeout(ctx, findRunWithin)
	defer cancel()
	run, err := a.Find(ctx, job)
	if errors.Is(err, checkpoint.ErrNoRun) {
		return "", nil
	}
	return run, err
}

// stored asks the cluster whose jobs were looked for about its detached jobs. Without one it reads this host's disk.
func (l *jobFinder) stored(ctx context.Context, q jobstore.Query) map[string]jobstore.Report {
	if l.client == nil {
		return jobstore.ReportAll(journal.StateFolder(os.LookupEnv))
	}
	return jobstore.Collect(q, func(query []byte) map[string][]byte { return l.client.Stored(ctx, query) })
}

// interrupted returns the detached jobs whose name begins with prefix, that have not ended and are not listed as running.
func (l *jobFinder) interrupted(ctx context.Context, prefix string) []jobstore.Assessment {
	return slices.DeleteFunc(jobstore.AssessAll(l.stored(ctx, jobstore.Query{Events: prefix})), func(a jobstore.Assessment) bool {
		return !a.Begun || a.State == jobstore.Ended || !strings.HasPrefix(a.Job, prefix) ||
			slices.ContainsFunc(l.found, func(f steer.Found) bool { return f.Job == a.Job })
	})
}

// interruptedStory returns the events of the one interrupted job that a name means, or nil.
func (l *jobFinder) interruptedStory(ctx context.Context, name string) []byte {
	jobs := l.interrupted(ctx, name)
	if len(jobs) != 1 {
		return nil
	}
	var text bytes.Buffer
	for _, e := range jobs[0].StorySoFar() {
		_ = json.NewEncoder(&text).Encode(e) // it was read from JSON
	}
	return text.Bytes()
}

// writeInterrupted lists interrupted jobs, a line each.
func writeInterrupted(w io.Writer, jobs []jobstore.Assessment) error {
	for _, a := range jobs {
		if _, err := fmt.Fprintf(w, "job %s · %s · %s\n", a.Job, words.Line(a.User), a); err != nil {
			return err
		}
	}
	return nil
}

// stopInterrupted keeps the interrupted job of a name from resuming. It returns false if there is none, or if
// the job has resumed meanwhile and must be stopped like any other.
func (l *jobFinder) stopInterrupted(cmd *cobra.Command, name string) (stopped bool, err error) {
	ctx := cmd.Context()
	for began := time.Now(); ; {
		jobs := l.interrupted(ctx, name)
		switch {
		case len(jobs) == 0 || len(steer.Match(l.found, name)) > 0:
			return false, nil
		case len(jobs) > 1:
			return false, launcher.Usage(fmt.Sprintf("job %s: %d that were interrupted have a name like that: choose one of those that gorun ps shows", name, len(jobs)))
		case l.client == nil:
			return false, &launcher.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf("job %s was interrupted, and only an agent can stop it: start gorun agent, or name one with --join", jobs[0].Job)}
		}
		if a := jobs[0]; !a.Busy {
			after := jobstore.Assess(a.ID, l.stored(ctx, jobstore.Query{Stop: a.ID, By: myself()}))
			if len(after.Holders) == 0 {
				return true, sayStopped(a)
			}
		}
		if time.Since(began) > relistWithin {
			return false, &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf("job %s is resuming, and can't be asked yet: try again", jobs[0].Job)}
		}
		select {
		case <-time.After(relistLook):
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
		if _, err := l.all(cmd); err != nil {
			return false, err
		}
	}
}

// sayStopped reports that a job won't resume. It fails if the hosts that are missing could still resume it.
func sayStopped(a jobstore.Assessment) error {
	if a.State == jobstore.Unknown {
		return &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
			"job %s is stopped on the hosts that answer, but may run on those that are missing (%s): check gorun ps when they are back", a.Job, strings.Join(a.Missing, ", "))}
	}
	_, err := fmt.Fprintf(os.Stdout, "job %s was stopped while it waited to resume\n", a.Job)
	return err
}
