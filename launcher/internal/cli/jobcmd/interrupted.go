package jobcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/jobstore"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	relistWithin = 30 * time.Second // timeout for a resuming job to appear in the job list
	relistPoll   = 200 * time.Millisecond
)

// stored returns, by host name, each host's report on the detached jobs that it has stored on disk. It sends the
// query q to the cluster that an earlier call of the method all has found. Without a cluster, it reads this host's
// disk.
func (l *jobFinder) stored(ctx context.Context, q jobstore.Query) map[string]jobstore.Report {
	if l.client == nil {
		return jobstore.ReportAll(journal.StateFolder(os.LookupEnv))
	}
	return jobstore.Collect(q, func(query []byte) map[string][]byte { return l.client.Stored(ctx, query) })
}

// interrupted returns the detached jobs that have not ended but are not running, and whose names start with prefix.
func (l *jobFinder) interrupted(ctx context.Context, prefix string) []jobstore.Assessment {
	return slices.DeleteFunc(jobstore.AssessAll(l.stored(ctx, jobstore.Query{Events: prefix})), func(a jobstore.Assessment) bool {
		return !a.Begun || a.State == jobstore.Ended || !strings.HasPrefix(a.Job, prefix) ||
			slices.ContainsFunc(l.found, func(f steer.Found) bool { return f.Job == a.Job })
	})
}

// interruptedEvents returns, as JSON lines, the event log of the interrupted detached job whose name starts with
// name. It returns nil unless exactly one job matches.
func (l *jobFinder) interruptedEvents(ctx context.Context, name string) []byte {
	jobs := l.interrupted(ctx, name)
	if len(jobs) != 1 {
		return nil
	}
	var text bytes.Buffer
	for _, e := range jobs[0].StorySoFar() {
		_ = json.NewEncoder(&text).Encode(e) // cannot fail: e was decoded from JSON
	}
	return text.Bytes()
}

// writeInterrupted lists interrupted jobs, one per line.
func writeInterrupted(w io.Writer, jobs []jobstore.Assessment) error {
	for _, a := range jobs {
		if _, err := fmt.Fprintf(w, "job %s · %s · %s\n", a.Job, words.Line(a.User), a); err != nil {
			return err
		}
	}
	return nil
}

// stopInterrupted prevents the named interrupted job from resuming. It returns false if there is no such job, or if
// the job has resumed in the meantime and must be stopped like any running job.
func (l *jobFinder) stopInterrupted(cmd *cobra.Command, name string) (stopped bool, err error) {
	ctx := cmd.Context()
	for began := time.Now(); ; {
		jobs := l.interrupted(ctx, name)
		switch {
		case len(jobs) == 0 || len(steer.Match(l.found, name)) > 0:
			return false, nil
		case len(jobs) > 1:
			return false, launcher.Usage(fmt.Sprintf("job %s: matches %d interrupted jobs; use a full name from gorun ps", name, len(jobs)))
		case l.client == nil:
			return false, &launcher.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf(
				"job %s was interrupted, and only an agent can stop it: start gorun agent, or name one with --join", jobs[0].Job)}
		}
		if a := jobs[0]; !a.Busy {
			after := jobstore.Assess(a.ID, l.stored(ctx, jobstore.Query{Stop: a.ID, By: cli.UserAtHost()}))
			if len(after.Holders) == 0 {
				return true, reportStopped(a)
			}
		}
		if time.Since(began) > relistWithin {
			return false, &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf("job %s is resuming and not yet reachable; try again", jobs[0].Job)}
		}
		select {
		case <-time.After(relistPoll):
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
		if _, err := l.all(cmd); err != nil {
			return false, err
		}
	}
}

// reportStopped prints that gorun stop has canceled an interrupted job, so that it will not resume. It returns an
// error instead if unreachable hosts could still resume the job.
func reportStopped(a jobstore.Assessment) error {
	if a.State == jobstore.Unknown {
		return &launcher.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf(
			"job %s is stopped on the hosts that responded, but may still run on the unreachable ones (%s); "+
				"check gorun ps when they are back", a.Job, strings.Join(a.Missing, ", "))}
	}
	_, err := fmt.Fprintf(os.Stdout, "job %s was stopped while it waited to resume\n", a.Job)
	return err
}
