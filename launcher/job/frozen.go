package job

import (
	"fmt"
	"slices"
	"time"
)

// frozen describes a process that was stopped by a signal, such as SIGSTOP. It matters only for a rank that sends no
// heartbeats, because it doesn't use the worker API or has finished training.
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
		if c.frozen.named && j.phase <= finishing {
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
	if c.frozen.pid == 0 || c.frozen.named || c.exited || j.Stall == 0 {
		return time.Time{}
	}
	if j.phase == finishing && j.ranked(c) || j.phase == training && !c.registered && !j.hasJoined() {
		return c.frozen.since.Add(j.Stall)
	}
	return time.Time{}
}

// judgeFrozen handles ranks that send no heartbeats and have been stopped by a signal, such as SIGSTOP, for longer
// than the stall timeout. It normally only warns, because such a rank can't be replaced, so killing it loses work.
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
