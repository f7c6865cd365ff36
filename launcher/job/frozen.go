package job

import (
	"fmt"
	"slices"
	"time"
)

// frozen describes a process that was stopped by a signal, such as SIGSTOP, in a rank that doesn't use the worker
// API. Ranks that use the API are judged by their heartbeats instead.
type frozen struct {
	pid   int // 0 for none
	since time.Time
	named bool
}

func (j *Job) freeze(e Frozen, now time.Time) {
	c := j.members[e.Member]
	if c == nil || c.exited {
		return
	}
	if e.PID == 0 {
		if c.frozen.named && j.phase == training {
			j.about(c).note("rank %d (host %s, pid %d) is running again", c.rank, c.host, c.pid)
		}
		for _, o := range j.candidates() { // give ranks that were stopped with it time to continue too
			o.frozen.since, o.frozen.named = now, false
		}
	}
	c.frozen = frozen{pid: e.PID, since: now}
}

// frozenAt returns when a rank that was stopped by a signal exceeds the stall timeout. It returns the zero time if
// that doesn't apply.
func (j *Job) frozenAt(c *candidate) time.Time {
	if c.frozen.pid == 0 || c.frozen.named || c.exited || c.registered || j.Stall == 0 || j.phase != training || j.hasJoined() {
		return time.Time{}
	}
	return c.frozen.since.Add(j.Stall)
}

// judgeFrozen handles ranks that don't use the worker API and have been stopped by a signal, such as SIGSTOP, for
// longer than the stall timeout. It normally only warns, because killing such a rank loses the work of all ranks.
// It kills the rank only if --stall was given and some other rank is not stopped.
func (j *Job) judgeFrozen(due func(time.Time) bool, now time.Time) {
	all := j.candidates()
	for _, c := range all {
		switch {
		case !due(j.frozenAt(c)):
		case j.HostStall > 0 && slices.ContainsFunc(all, func(o *candidate) bool { return o.frozen.pid == 0 }):
			j.killFrozen(c, now)
		default:
			c.frozen.named = true
			j.about(c).warn("rank %d (host %s, pid %d) %s: the job waits for it; kill -CONT %d continues it",
				c.rank, c.host, c.pid, c.frozenFor(now), c.frozen.pid)
		}
	}
}

func (j *Job) killFrozen(c *candidate, now time.Time) {
	c.stalled, c.killAt, c.frozen.named = c.frozenFor(now), now, true
}

func (c *candidate) frozenFor(now time.Time) string {
	text := fmt.Sprintf("has been stopped by a signal for %v", round(now.Sub(c.frozen.since)))
	if c.frozen.pid != c.pid {
		text += fmt.Sprintf(" (its process %d)", c.frozen.pid)
	}
	return text
}
