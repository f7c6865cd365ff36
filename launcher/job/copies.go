package job

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
)

// onlyCopy reports whether killing or abandoning some worker processes would lose training state, because they hold
// its only copy. The predicate "lost" selects those processes.
func (j *Job) onlyCopy(lost func(*candidate) bool) bool {
	holder := slices.ContainsFunc(j.candidates(), func(c *candidate) bool {
		return lost(c) && slices.ContainsFunc(c.copies(), func(s control.Shard) bool { return s.From < s.To })
	})
	return holder && (j.fixed() || !j.survives(lost)) // a job with fixed ranks ends with any of them
}

// survives reports whether the training state would still be complete without some worker processes. The predicate
// "lost" selects those processes. State on ranks that were removed by shrinking the job doesn't count, because they
// are about to exit.
func (j *Job) survives(lost func(*candidate) bool) bool {
	var left []control.Shard
	for _, c := range j.candidates() {
		if !lost(c) && !c.released {
			left = append(left, c.copies()...)
		}
	}
	return complete(left)
}

// copies returns the shards of the training state that the process holds. If a rank holds state but has reported no
// shards, the result is a single shard that covers the whole state.
func (c *candidate) copies() []control.Shard {
	switch {
	case c.exited || c.failure != nil || c.stalled != "":
		return nil
	case c.shards == nil && c.holds:
		return []control.Shard{{From: 0, To: 1}}
	}
	return c.shards
}

// complete reports whether the shards together cover the whole training state. It sorts the slice in place.
func complete(shards []control.Shard) bool {
	slices.SortFunc(shards, func(a, b control.Shard) int { return cmp.Compare(a.From, b.From) })
	covered := 0.0
	for _, s := range shards {
		if s.From <= covered {
			covered = max(covered, s.To)
		}
	}
	return covered >= 1
}

// among returns a predicate that matches the worker processes with the given member IDs.
func among(members ...string) func(*candidate) bool {
	return func(c *candidate) bool { return slices.Contains(members, c.member) }
}

// onHost returns a predicate that matches the worker processes on a host.
func onHost(host string) func(*candidate) bool {
	return func(c *candidate) bool { return c.host == host }
}

// The common texts of the warnings that the job keeps waiting for an unresponsive rank or host.
const (
	waitingNote = ": waiting for an answer for up to "
	awaitedNote = ": giving it up would lose trained state: waiting up to "
)

// waitNote returns the end of such a warning, with the flag that sets the limit.
func (j *Job) waitNote(cost lossCost, limit time.Duration) string {
	note, flag := waitingNote, "--stall"
	if cost == losesWork {
		note = awaitedNote
	}
	if limit == j.HostTimeout {
		flag = "--host-timeout"
	}
	return fmt.Sprintf("%s%v (see %s)", note, limit, flag)
}

// awaitRank warns that the job keeps waiting for an unresponsive rank. It warns at most once per step.
func (j *Job) awaitRank(e Awaited) {
	if c := j.members[e.Member]; c != nil && !c.exited && !j.announced(c) {
		c.awaited, c.awaitedAt = true, j.steps
		cost := losesWork
		if e.Replicated {
			cost = irreversible
		}
		j.about(c).warn("rank %d (host %s, pid %d) %s%s", c.rank, c.host, c.pid, e.Why, j.waitNote(cost, e.Within))
	}
}

// announced reports whether the job has already warned that it is waiting for the unresponsive rank c. Only a
// warning since the last completed step counts.
func (j *Job) announced(c *candidate) bool { return c.awaited && c.awaitedAt == j.steps }
