package job

import (
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// maxSameStepFailures is the number of failures at one step that end the job, however many restarts are left. Such
// a failure is assumed to be deterministic.
const maxSameStepFailures = 3

// sameStepFailures counts how often ranks have failed at the same training step, to detect deterministic failures.
// Ranks that fail together count once.
type sameStepFailures struct {
	step  int    // step count at the failures
	times int    // failures since that step
	gen   uint64 // newest generation in which a rank has failed
	tries int    // highest start count of a slot whose rank failed before joining a generation
	last  time.Time
}

// fails records a rank's failure and returns how many times in a row the job has failed without completing a step.
// For a program that reports no steps, the count resets after a period of steadyFor without failures.
func (a *sameStepFailures) fails(generation uint64, tries, steps int, now time.Time) int {
	if steps > a.step || steps == 0 && now.Sub(a.last) >= steadyFor {
		*a = sameStepFailures{step: steps, gen: a.gen, tries: a.tries}
	}
	a.last = now
	if a.times == 0 || generation > a.gen || generation == 0 && tries > a.tries {
		a.times++
	}
	a.gen = max(a.gen, generation)
	if generation == 0 {
		a.tries = max(a.tries, tries)
	}
	return a.times
}

// observe handles a report of a completed step, which may arrive after the news of a later failure. If the step was
// completed before the last failure, observe corrects the step recorded for that failure, so that the report is not
// mistaken for progress since.
func (a *sameStepFailures) observe(generation uint64, step int) {
	if generation <= a.gen {
		a.step = max(a.step, step)
	}
}

// ranksPerRestart is the number of ranks for which a job gets one more restart, unless the user has set the limit.
const ranksPerRestart = 128

// restartLimit returns the number of restarts that are allowed. By default it grows with the job, as the rate of
// hardware failures does.
func (j *Job) restartLimit() int {
	if j.MoreRestarts {
		return j.Restarts + j.NP/ranksPerRestart
	}
	return j.Restarts
}

// restart counts one restart against the job's limit. One fault counts once, however many ranks it affects.
func (j *Job) restart(now time.Time) {
	j.restarts++
	j.restarted, j.restartSteps, j.recovering = now, j.steps, true
}

// sameEvent reports whether the loss of worker process c belongs to the same fault as the last restart, and so
// doesn't count against the restart limit again. It does if c was already running at that restart and no step has
// completed since. Losing a process that was started later is a new fault, so that a crash loop uses up the
// restarts.
//
// There is one exception, because a step report can arrive after the news of a later crash. If c exited well after
// the restart and the ranks have regrouped since, a step may have completed unnoticed, and the loss is a new fault.
func (j *Job) sameEvent(c *candidate) bool {
	later := c.exited && c.end.lost == "" && c.stalled == "" && j.since.After(j.restarted) && c.since.Sub(j.restarted) > togetherWithin
	return j.recovering && c.restarts < j.restarts+j.forgiven && !later
}

// togetherWithin is the maximum time between the exit reports of processes that were killed together.
const togetherWithin = 250 * time.Millisecond

// recovers reports whether step report r shows that a step has completed since the last restart. Reports from
// before the failure can arrive late. While training is interrupted, r therefore counts only if it comes from a
// later generation than the one that failed.
func (j *Job) recovers(r control.Report) bool {
	return j.outage.ends(r) || j.outage.since.IsZero() && r.Step > j.restartSteps
}

// forgive resets the restart count once the job has trained for a while, because a long job will see occasional
// faults. It doesn't do so for a program that reports no steps, which might be repeating the same work.
func (j *Job) forgive(now time.Time) {
	if j.steps > j.restartSteps && now.Sub(j.restarted) >= steadyFor {
		j.forgiven += j.restarts
		j.restarts = 0
	}
}

// ownFault reports whether the exited worker process c failed by itself, rather than being killed externally or
// losing a peer or its host.
func (c *candidate) ownFault() bool {
	switch {
	case c.failure != nil:
		return c.failure.Kind != control.KindLost
	case c.end.lost != "":
		return false
	case c.stalled != "" || c.end.Starved:
		return true
	}
	switch c.end.Signal {
	case 0, syscall.SIGABRT, syscall.SIGBUS, syscall.SIGFPE, syscall.SIGILL, syscall.SIGSEGV, syscall.SIGSYS, syscall.SIGTRAP:
		return true
	}
	return false
}
