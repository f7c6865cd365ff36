package job

import (
	"fmt"
	"regexp"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A gang is a job whose ranks don't use the worker API and restart together. They report nothing to the launcher,
// and the first rank to exit need not be the first that failed: a rank that raises an exception closes its
// connections, and may exit long after the peers that notice.

// consequence matches the text of exceptions that are not a root cause. A rank raises them because it has lost a
// peer, or because gorun is stopping it.
var consequence = regexp.MustCompile(`gloo.*(by peer|Timed out|Read error|Broken pipe|Socket closed|Connection reset)` +
	`|Connection closed by peer|Dist(Network|Store|Backend)Error: .*(Failed to recv|reset by peer|Broken pipe|[Tt]imed out|wait timeout)` +
	`|ncclRemoteError|remote process exited|Watchdog caught collective` +
	`|gorun: .*(connection lost|has waited|not all ranks)` +
	`|gorun: .*(is exiting with|aborted the process group|did not complete within|did not accept a message)` +
	`|gorun: .*(rank \d+ ends with|has not ended within|has taken no message)` + // the Python package of 0.2.0
	`|killed by signal: Terminated|SignalException`)

// LostPeer reports whether the last exception in the process's standard error was caused by another rank's failure
// or absence.
func (t Tail) LostPeer() bool { return consequence.MatchString(t.Raised) }

// A follower is a rank that was the first to exit, but only because it lost a peer. The root cause is then in
// another rank, which the job tries to identify. Only gangs, whose ranks all restart together, have followers.
type follower struct {
	*candidate           // nil for none
	until      time.Time // deadline for finding the root cause; zero after it has passed
	remedy     string    // for the restart message
}

// maxRestarts returns the job's restart limit. If the program has not used gorun's worker API so far, its ranks can
// only be restarted all together. The limit is then 0, unless Rules.GangRestarts or Rules.Warm enables such
// restarts.
func (j *Job) maxRestarts() int {
	if j.mayBeGang() && !j.hasJoined() && !j.GangRestarts && !j.Warm {
		return 0
	}
	return j.restartLimit()
}

// gangExit handles the failure of rank c in a job whose ranks can only restart together (a gang). It normally stops
// all ranks. If c failed only because it lost a peer, the job first waits up to the grace period for the rank that
// caused the failure to exit.
func (j *Job) gangExit(c *candidate, now time.Time) {
	switch {
	case !c.end.LostPeer:
		j.follower = follower{}
		c.remedy = j.endAttempt(c, now)
	case j.follower.candidate == nil:
		j.follower = follower{candidate: c, until: now.Add(j.Grace)}
		for _, o := range j.candidates() {
			if o.alive() && o.frozen.pid != 0 {
				j.killFrozen(o, now)
			}
		}
	}
}

// endAttempt stops all ranks because rank c has failed, in a job whose ranks can only restart together (a gang). If
// they are to be restarted, it returns the log text that announces the restart. Otherwise it fails the job and
// returns "".
func (j *Job) endAttempt(c *candidate, now time.Time) (remedy string) {
	if allowed := j.GangRestarts || j.Warm && !c.scriptError(); !allowed || j.restarts >= j.restartLimit() {
		j.blame(c, now)
		return ""
	}
	j.restart(now)
	j.phase = restarting
	j.killAt = now.Add(j.Grace)
	j.signalAll(syscall.SIGTERM)
	return fmt.Sprintf("restarting all ranks (restart %d of %d)", j.restarts, j.restartLimit())
}

// awaitFirstCause ends the wait for a root cause after a rank has exited only because it lost a peer. If no other
// rank has failed on its own by the deadline, it stops all ranks.
func (j *Job) awaitFirstCause(due func(time.Time) bool, now time.Time) {
	f := &j.follower
	switch {
	case f.until.IsZero():
	case j.phase != training:
		*f = follower{}
	case due(f.until) || len(j.Living()) == 0:
		f.until = time.Time{}
		f.remedy = j.endAttempt(f.candidate, now)
	}
}

// nameFirstCause finds the root cause of a failure in which the first rank to exit had only lost a peer. If the
// ranks are restarting, it logs that cause. If the job has failed, it blames that cause instead of the first rank.
// It is called once all ranks' output has been read.
func (j *Job) nameFirstCause() {
	f := j.follower
	j.follower = (follower{})
	if f.candidate == nil {
		return
	}
	cause, status := j.firstCause(f.candidate)
	switch {
	case j.phase == restarting:
		j.about(j.members[cause.member]).warn("%s: %s", words.Line(cause.String()), f.remedy)
	case j.cause != nil && j.cause.member == f.member:
		j.cause, j.status = &cause, status
	}
}

// firstCause returns the root cause and exit status of a failure in which the given rank exited after losing a
// peer. It blames another rank that raised an exception, or else the only rank that did not lose a peer. Failing
// that, it blames the given rank.
func (j *Job) firstCause(lost *candidate) (Cause, int) {
	noticed, status := causeOf(lost, j.steps)
	others := slices.DeleteFunc(j.candidates(), func(c *candidate) bool { return c.end.LostPeer })
	about := func(c *candidate, kind control.Kind, detail string) Cause {
		cause, _ := causeOf(c, j.steps)
		cause.Kind, cause.Detail = kind, detail
		return cause
	}
	for _, c := range others {
		if c.end.Status != 0 && c.tail.Raised != "" && !c.tail.LostPeer() {
			return about(c, control.KindExit, "raised "+words.Line(c.tail.Raised)), 1
		}
	}
	if len(others) != 1 || others[0].tail.LostPeer() {
		return noticed, status
	}
	if c := others[0]; c.exited && c.end.Status == 0 {
		return about(c, control.KindExit, fmt.Sprintf("exited with status 0 while rank %d needed it, which %s", lost.rank, noticed.Detail)), status
	}
	return about(others[0], control.KindTimeout, fmt.Sprintf("did not answer rank %d, which %s", lost.rank, noticed.Detail)), status
}
