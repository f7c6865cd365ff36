package launcher

import (
	"context"
	"io"
	"os"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/sys/cgroup"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/machine"
	"github.com/gorun-ml/gorun/launcher/steer"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Aliases for types that are defined in subpackages.
type (
	// A Verdict records how a job ended.
	Verdict = job.Verdict
	// A Cause is the root cause of a job's failure.
	Cause = job.Cause
	// Metrics holds the measurements of one step.
	Metrics = journal.Metrics
	// RankState is the state of one rank, as gorun ps shows it.
	RankState = job.RankState
	// A Refusal is the error for a job that could not be built or started. It names the problem and the remedy.
	Refusal = words.Refusal
	// Found identifies a running job and where it was found.
	Found = steer.Found
	// JobState is a running job as gorun ps shows it.
	JobState = steer.JobState
	// LogOptions selects lines of a job's output.
	LogOptions = steer.LogOptions
	// An Account summarizes a job's events.
	Account = steer.Account
	// Health describes a host's resources and any problems found on it.
	Health = machine.Health
	// A Way describes the network path from one host to another.
	Way = machine.Way
	// A Survey is the result of checking several hosts for use in a job.
	Survey = machine.Survey
	// HostHealth is one host's entry in a Survey.
	HostHealth = machine.HostHealth
	// An Examination is a function that queries a host's health by running gorun there with the given arguments.
	Examination = machine.Examination
)

// StatusDetached is the exit status of gorun attach after Ctrl-C.
const StatusDetached = steer.StatusDetached

// ErrAbsent means that a job has no ranks on the host to be drained. It is the same error as [steer.ErrAbsent].
var ErrAbsent = steer.ErrAbsent

// Usage returns the error for an invalid command line.
func Usage(text string) *Refusal { return words.Refuse("%s", text) }

func refuse(format string, args ...any) *Refusal { return words.Refuse(format, args...) }

// The remaining functions forward to subpackages.

// FindHere returns the jobs running on this host. See [steer.FindHere].
func FindHere(runtime string) ([]Found, error) { return steer.FindHere(runtime) }

// Add merges two lists of jobs. See [steer.Add].
func Add(jobs, others []Found) []Found { return steer.Add(jobs, others) }

// Match returns the jobs that match name. See [steer.Match].
func Match(jobs []Found, name string) []Found { return steer.Match(jobs, name) }

// Pick returns the one job that name identifies. See [steer.Pick].
func Pick(jobs []Found, name string) (Found, error) { return steer.Pick(jobs, name) }

// Logs prints a job's output. See [steer.Logs].
func Logs(ctx context.Context, f Found, o LogOptions, stdout, stderr io.Writer) error {
	return steer.Logs(ctx, f, o, stdout, stderr)
}

// Events prints a job's events. See [steer.Events].
func Events(ctx context.Context, f Found, follow, asJSON bool, stdout, stderr io.Writer) error {
	return steer.Events(ctx, f, follow, asJSON, stdout, stderr)
}

// Attach shows a running job as if it had been started from this terminal. See [steer.Attach].
func Attach(ctx context.Context, f Found, signals <-chan os.Signal, stdout, stderr *os.File) (status int, err error) {
	return steer.Attach(ctx, f, signals, stdout, stderr)
}

// RuntimeFolder returns the directory that lists this user's running jobs. See [steer.RuntimeFolder].
func RuntimeFolder(lookup func(string) (string, bool)) string { return steer.RuntimeFolder(lookup) }

// Jobs returns the states of the jobs listed in dir. See [steer.Jobs].
func Jobs(dir string) ([]JobState, error) { return steer.Jobs(dir) }

// States queries the states of the given jobs. See [steer.States].
func States(ctx context.Context, found []Found) ([]JobState, error) { return steer.States(ctx, found) }

// WriteJobs prints jobs as gorun ps does. See [steer.WriteJobs].
func WriteJobs(w io.Writer, jobs []JobState, asJSON bool, now time.Time) error {
	return steer.WriteJobs(w, jobs, asJSON, now)
}

// Stop stops a job. See [steer.Stop].
func Stop(ctx context.Context, f Found, now bool, by string, stdout, stderr *os.File) error {
	return steer.Stop(ctx, f, now, by, stdout, stderr)
}

// Resize changes a job's number of ranks. See [steer.Resize].
func Resize(ctx context.Context, f Found, ranks int, by string, stdout, stderr *os.File) error {
	return steer.Resize(ctx, f, ranks, by, stdout, stderr)
}

// Drain moves a job's ranks off a host, or allows them back if undo is set. See [steer.Drain].
func Drain(ctx context.Context, f Found, host string, undo bool, by string, stdout, stderr *os.File) error {
	return steer.Drain(ctx, f, control.DrainRequest{Host: host, Undo: undo, By: by}, stdout, stderr)
}

// Explain prints a summary of a job's events. See [steer.Explain].
func Explain(ctx context.Context, f Found, asJSON bool, w io.Writer) error {
	return steer.Explain(ctx, f, asJSON, w)
}

// ExplainFile prints a summary of the events stored in a file. See [steer.ExplainFile].
func ExplainFile(path string, asJSON bool, w io.Writer) error {
	return steer.ExplainFile(path, asJSON, w)
}

// StateFolder returns the directory for the records of finished jobs. See [journal.StateFolder].
func StateFolder(lookup func(string) (string, bool)) string { return journal.StateFolder(lookup) }

// PastJob returns the path of a finished job's event file. See [journal.PastJob].
func PastJob(dir, name string) (string, error) { return journal.PastJob(dir, name) }

// WayTo checks the network path from this host to addr. See [machine.WayTo].
func WayTo(ctx context.Context, addr string) *Way { return machine.WayTo(ctx, addr) }

// Examine checks this host's health. See [machine.Examine].
func Examine(ctx context.Context, environ []string) Health { return machine.Examine(ctx, environ) }

// ExamineHosts checks the health of several hosts. See [machine.ExamineHosts].
func ExamineHosts(ctx context.Context, names []string, bind string, ask Examination) (Survey, error) {
	return machine.ExamineHosts(ctx, names, bind, ask)
}

// Processors returns the number of CPUs that this process may use, which is at least one.
func Processors() int { return cgroup.Processors() }

// Quote joins arguments into a command line, quoting them for a shell.
func Quote(typed []string) string { return words.Quote(typed) }
