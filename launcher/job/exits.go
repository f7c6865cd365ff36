package job

import (
	"cmp"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// settleLost is the delay before blaming a rank that lost its peers. The rank that really failed is likely to
// be reported within this time.
const settleLost = 500 * time.Millisecond

func (j *Job) exited(c *candidate, end Ending, now time.Time) {
	if c.exited {
		return
	}
	c.exited, c.end, c.since = true, end, now
	j.forgive(now)
	switch {
	case j.phase == stopping || j.phase == restarting || c.released:
	case j.phase == finishing:
		j.exitedAfterRun(c, now)
	case j.hasJoined():
		if end.Status != 0 || c.failure != nil || c.finished != j.gen.ID || j.gen.ID == 0 {
			j.replace(c, now)
		}
	case end.Status == 0 && c.failure == nil && j.mayBeGang():
	case j.mayBeGang():
		j.gangExit(c, now)
	default:
		j.blame(c, now)
	}
}

// replace schedules the restart of a worker process that has exited, in a job that uses the worker API. It fails
// the job if a restart is not allowed or would not help.
func (j *Job) replace(c *candidate, now time.Time) {
	f := c.failure
	useless := f == nil && c.end.Status == 0 || f != nil && deterministic(*f)
	if j.MemoryAdvice != "" && f == nil && c.stalled == "" && (c.end.Limit > 0 || c.end.Status == statusGoFatal) {
		useless, c.advice = true, j.MemoryAdvice
	}
	counts := c.end.lost == "" && !j.sameEvent(c) // hostLost counts a lost host
	usedUp := counts && j.restarts >= j.restartLimit()
	switch {
	case j.dispensable(c) && (useless || usedUp):
		cause, _ := causeOf(c, 0)
		j.giveUp(c, cause.Detail)
		return
	case useless:
		j.blame(c, now)
		return
	}
	if !j.dispensable(c) && c.ownFault() && (counts || !c.silent) { // ranks that paused together are detected one at a time
		if n := j.repeated.fails(cmp.Or(c.stalledIn, c.generation), j.slots[c.slot].started, j.steps, now); n >= maxSameStepFailures {
			cause, status := causeOf(c, j.steps)
			cause.Times = n
			j.fail(cause, status, now)
			return
		}
	}
	if usedUp || j.fixed() && !j.dispensable(c) {
		if f != nil && f.Kind == control.KindLost {
			if j.suspect == nil {
				cause, status := causeOf(c, j.steps)
				j.suspect, j.suspectStatus = &cause, status
				j.blameAt = now.Add(settleLost)
			}
			return
		}
		j.blame(c, now)
		return
	}
	if now.Sub(c.started) > longestPause || j.keeps && c.step > 0 { // it ran for a while or trained, so this is not a crash loop
		j.slots[c.slot].failures = 0
	}
	if counts {
		j.restart(now)
	}
	s := &j.slots[c.slot]
	if c.end.lost == "" { // a lost host is not the slot's failure
		s.failures++
	}
	s.startAt = now.Add(backOff(s.failures))
	if j.ranked(c) {
		j.outage.begin(j.gen.ID, now)
	}
	c.remedy = fmt.Sprintf("restarting it (restart %d of %d)", j.restarts, j.restartLimit())
	if j.ranked(c) && j.spare() != nil {
		c.remedy = fmt.Sprintf("a spare takes its place, and a new spare is started (restart %d of %d)", j.restarts, j.restartLimit())
	}
	for i := range j.slots { // restart ranks that had already finished and exited, since they are needed again
		if o := j.slots[i].current; o.exited && j.slots[i].startAt.IsZero() && !j.slots[i].retired {
			j.slots[i].startAt = now
		}
	}
}

func (j *Job) drained(c *candidate, t Tail) {
	if c.drained {
		return
	}
	c.drained, c.tail = true, t
	cause, status := causeOf(c, j.steps)
	if c.remedy != "" {
		j.about(c).warn("%s: %s", words.Line(cause.String()), c.remedy)
	}
	// Standard error may explain more than the exit status did.
	if j.cause != nil && j.cause.member == c.member && c.end.Signal == 0 && j.cause.Kind == control.KindExit {
		cause.Times = j.cause.Times
		j.cause, j.status = &cause, status
	} else if j.cause != nil && j.cause.member == c.member {
		j.cause.Stderr = t.Lines
	}
}
