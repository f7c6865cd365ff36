package job

import (
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// Evidence of death, such as an exit or a refused connection, arrives as an event and acts at once. Silence is only a
// suspicion. This file has the policy for it: how long the job waits depends on the kind of silence, and on what it
// would cost to give up.

// A silenceKind classifies a host or a rank that doesn't answer.
type silenceKind uint8

const (
	unreachableHost silenceKind = iota // its kernel doesn't answer either: it has crashed, or the network is down
	pausedHost                         // its kernel answers: it swaps, or its processes are frozen
	stoppedRank                        // its agent has seen that a signal stopped it
	silentRank                         // no cause is known: it may be starved of CPU, or reconnecting
)

// A lossCost classifies the cost of giving up a host or a rank.
type lossCost uint8

const (
	reversible   lossCost = iota // the job continues, and can return to its present shape
	irreversible                 // the job fails, or loses a host for good
	losesWork                    // completed steps are lost
)

// silenceLimit returns how long a silence may last before the job gives up the host or rank. limited is false if the
// job never does.
func (r *Rules) silenceLimit(kind silenceKind, cost lossCost) (limit time.Duration, limited bool) {
	switch {
	case kind == unreachableHost: // no longer wait helps, because its ranks exit after HostTimeout
	case r.Stall == 0:
		return 0, false
	case cost == losesWork:
		limit = control.StallOnlyCopy * r.Stall
	case kind == pausedHost:
		limit = r.HostStall
	}
	if cost != reversible || kind == silentRank {
		limit = max(limit, r.HostTimeout)
	}
	return limit, true
}

// costOfHosts returns the cost of giving up all hosts whose index satisfies lost.
func (j *Job) costOfHosts(lost func(site int) bool) lossCost {
	there := func(c *candidate) bool { return c.alive() && lost(j.slots[c.slot].site) }
	room := j.roomExcept(lost)
	switch {
	case j.onlyCopy(there), j.mayBeGang() && !j.hasJoined() && slices.ContainsFunc(j.candidates(), there):
		return losesWork
	case j.phase == stopping: // the other ranks can save
		return reversible
	case j.phase == training && j.gen.ID > 0 && j.elastic() && j.HostsReturn && room >= j.MinNP:
		return reversible
	}
	return irreversible
}

// costOfRanks returns the cost of killing the given members.
func (j *Job) costOfRanks(members ...string) lossCost {
	switch {
	case j.onlyCopy(among(members...)):
		return losesWork
	case j.restarts >= j.restartLimit() && !j.recovering:
		return irreversible
	}
	return reversible
}
