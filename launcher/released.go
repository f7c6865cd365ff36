package launcher

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/gorun-ml/gorun/internal/cgroup"
	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Names by which programs know what lies in packages of its own.
type (
	// Verdict is how it ended.
	Verdict = job.Verdict
	// Cause is the first thing that went wrong.
	Cause = job.Cause
	// Metrics is what is known of a step.
	Metrics = journal.Metrics
	// RankState is what gorun ps tells of one rank.
	RankState = job.RankState
	// Refusal is a job that was not started, or not built: what is wrong and what to do.
	Refusal = words.Refusal
	// Found is a job that runs, and where it was found.
	Found = steer.Found
	// JobState is a running job as gorun ps shows it.
	JobState = steer.JobState
	// LogOptions is which lines of a job are wanted.
	LogOptions = steer.LogOptions
	// Account is a job's events, added up.
	Account = steer.Account
	// Health is what a host has, and what is in the way.
	Health = machine.Health
	// Way is how a host reaches another.
	Way = machine.Way
	// Survey is what several hosts can do for a job.
	Survey = machine.Survey
	// HostHealth is one host of a survey.
	HostHealth = machine.HostHealth
	// Examination is how a host is asked for its health: with the arguments for gorun there.
	Examination = machine.Examination
)

// StatusDetached is the exit status of an attach that was ended by Ctrl-C.
const StatusDetached = steer.StatusDetached

// ErrAbsent is steer.ErrAbsent.
var ErrAbsent = steer.ErrAbsent

// Usage is the refusal of a command line.
func Usage(text string) *Refusal { return words.Refuse("%s", text) }

func refuse(format string, args ...any) *Refusal { return words.Refuse(format, args...) }

// What else programs know, by the names that it has in those packages.

// FindHere is steer.FindHere.
func FindHere(runtime string) ([]Found, error) { return steer.FindHere(runtime) }

// Add is steer.Add.
func Add(jobs, others []Found) []Found { return steer.Add(jobs, others) }

// Match is steer.Match.
func Match(jobs []Found, name string) []Found { return steer.Match(jobs, name) }

// Pick is steer.Pick.
func Pick(jobs []Found, name string) (Found, error) { return steer.Pick(jobs, name) }

// Logs is steer.Logs.
func Logs(ctx context.Context, f Found, o LogOptions, stdout, stderr io.Writer) error {
	return steer.Logs(ctx, f, o, stdout, stderr)
}

// Events is steer.Events.
func Events(ctx context.Context, f Found, follow, asJSON bool, stdout, stderr io.Writer) error {
	return steer.Events(ctx, f, follow, asJSON, stdout, stderr)
}

// Attach is steer.Attach.
func Attach(ctx context.Context, f Found, signals <-chan os.Signal, stdout, stderr *os.File) (status int, err error) {
	return steer.Attach(ctx, f, signals, stdout, stderr)
}

// RuntimeFolder is steer.RuntimeFolder.
func RuntimeFolder(lookup func(string) (string, bool)) string { return steer.RuntimeFolder(lookup) }

// Jobs is steer.Jobs.
func Jobs(dir string) ([]JobState, error) { return steer.Jobs(dir) }

// States is steer.States.
func States(ctx context.Context, found []Found) ([]JobState, error) { return steer.States(ctx, found) }

// WriteJobs is steer.WriteJobs.
func WriteJobs(w io.Writer, jobs []JobState, asJSON bool, now time.Time) error {
	return steer.WriteJobs(w, jobs, asJSON, now)
}

// Stop is steer.Stop.
func Stop(ctx context.Context, f Found, now bool, by string, stdout, stderr *os.File) error {
	return steer.Stop(ctx, f, now, by, stdout, stderr)
}

// Resize is steer.Resize.
func Resize(ctx context.Context, f Found, ranks int, by string, stdout, stderr *os.File) error {
	return steer.Resize(ctx, f, ranks, by, stdout, stderr)
}

// Drain is steer.Drain.
func Drain(ctx context.Context, f Found, host string, undo bool, by string, stdout, stderr *os.File) error {
	return steer.Drain(ctx, f, control.DrainRequest{Host: host, Undo: undo, By: by}, stdout, stderr)
}

// Explain is steer.Explain.
func Explain(ctx context.Context, f Found, asJSON bool, w io.Writer) error {
	return steer.Explain(ctx, f, asJSON, w)
}

// ExplainFile is steer.ExplainFile.
func ExplainFile(path string, asJSON bool, w io.Writer) error {
	return steer.ExplainFile(path, asJSON, w)
}

// StateFolder is journal.StateFolder.
func StateFolder(lookup func(string) (string, bool)) string { return journal.StateFolder(lookup) }

// PastJob is journal.PastJob.
func PastJob(dir, name string) (string, error) { return journal.PastJob(dir, name) }

// WayTo is machine.WayTo.
func WayTo(ctx context.Context, addr string) *Way { return machine.WayTo(ctx, addr) }

// Examine is machine.Examine.
func Examine(ctx context.Context, environ []string) Health { return machine.Examine(ctx, environ) }

// ExamineHosts is machine.ExamineHosts.
func ExamineHosts(ctx context.Context, names []string, bind string, ask Examination) (Survey, error) {
	return machine.ExamineHosts(ctx, names, bind, ask)
}

// Processors is how many of the machine's this process may use, at least one.
func Processors() int { return cgroup.Processors() }

// Quote writes words so that a shell reads the same.
func Quote(typed []string) string { return words.Quote(typed) }
