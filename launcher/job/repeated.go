package job

import (
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// mostAgain is how many failures without a step between end a job: what fails there does so
// each time, however many restarts are left.
const mostAgain = 3

// sameStepFailures counts failures at one step. Ranks that fail together count once.
type sameStepFailures struct {
	step  int    // steps done then
	times int    // failures since it was done
	gen   uint64 // newest generation of which a rank has failed
	tries int    // and of those that were in none, how often their slots had been started
	last  time.Time
}

// fails counts a rank that has failed, and returns how many have in a row. Where a program tells
// of no steps, those count that follow each other within a while.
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

// heard takes in a report: those of steps before a failure may come after it.
func (a *sameStepFailures) heard(generation uint64, step int) {
	if generation <= a.gen {
		a.step = max(a.step, step)
	}
}

// restart counts one event after which ranks, or a gang, are restarted.
func (j *Job) restart(now time.Time) {
	j.restarts++
	j.restarted, j.resteps, j.recovering = now, j.steps, true
}

// sameEvent reports whether the loss of c belongs to the event that the last restart has counted:
// c was already running then, and no step has been done since. A process that was started later
// counts again, so a crash loop uses up its restarts.
//
// The report of a step can arrive after the death that follows it. So a process that exits well after the
// restart, in a generation that was formed since, counts again too.
func (j *Job) sameEvent(c *candidate) bool {
	later := c.exited && c.end.lost == "" && c.stalled == "" && j.since.After(j.restarted) && c.since.Sub(j.restarted) > togetherWithin
	return j.recovering && c.restarts < j.restarts+j.forgiven && !later
}

// togetherWithin is how far apart the job may hear of processes that were killed at once.
const togetherWithin = 250 * time.Millisecond

// recovers reports whether r shows a step after the last restart. Reports of the failed generation
// can arrive late, so during an outage only a later generation counts.
func (j *Job) recovers(r control.Report) bool {
	return j.outage.ends(r) || j.outage.since.IsZero() && r.Step > j.resteps
}

// forgive forgets restarts after which the job has trained for a while: in a month something
// happens now and then. A program that tells of no steps may do the same over and over.
func (j *Job) forgive(now time.Time) {
	if j.steps > j.resteps && now.Sub(j.restarted) >= steadyFor {
		j.forgiven += j.restarts
		j.restarts = 0
	}
}

// ownFault says whether a candidate that has ended did so by what it has done: not because
// somebody else killed it, or was lost.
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
