package job

import (
	"cmp"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
)

// Whatever kills or gives up a live rank asks onlyCopy first. If the answer is yes, it waits
// control.StallOnlyCopy times the stall limit, or takes another way.

// onlyCopy reports whether giving up the candidates for which lost is true would lose trained state.
func (j *Job) onlyCopy(lost func(*candidate) bool) bool {
	holder := slices.ContainsFunc(j.candidates(), func(c *candidate) bool {
		return lost(c) && slices.ContainsFunc(c.copies(), func(s control.Shard) bool { return s.From < s.To })
	})
	return holder && (j.fixed() || !j.survives(lost)) // a job with fixed ranks ends with any of them
}

// survives reports whether the other ranks hold all of the state between them. Released ranks don't
// count, because they are about to exit.
func (j *Job) survives(lost func(*candidate) bool) bool {
	var left []control.Shard
	for _, c := range j.candidates() {
		if !lost(c) && !c.released {
			left = append(left, c.copies()...)
		}
	}
	return complete(left)
}

// copies returns the shards that c holds. A rank that holds state and has named none is a full replica.
func (c *candidate) copies() []control.Shard {
	switch {
	case c.exited || c.failure != nil || c.stalled != "":
		return nil
	case c.shards == nil && c.holds:
		return []control.Shard{{From: 0, To: 1}}
	}
	return c.shards
}

// complete reports whether the shards cover the whole state. It sorts them.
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

// among selects the given members.
func among(members ...string) func(*candidate) bool {
	return func(c *candidate) bool { return slices.Contains(members, c.member) }
}

// onHost selects the candidates of a host.
func onHost(host string) func(*candidate) bool {
	return func(c *candidate) bool { return c.host == host }
}

// awaitedNote is part of every line that says why the job waits for a rank or a host.
const awaitedNote = ": giving it up would lose trained state: waiting up to "

// awaitRank says that the job waits for a rank, once until another step is done.
func (j *Job) awaitRank(e Awaited) {
	if c := j.members[e.Member]; c != nil && !c.exited && !j.announced(c) {
		c.awaited, c.awaitedAt = true, j.steps
		j.about(c).warn("rank %d (host %s, pid %d) %s%s%v (see --stall)", c.rank, c.host, c.pid, e.Why, awaitedNote, e.Within)
	}
}

// announced reports whether the job has said, since its last step, that it waits for c.
func (j *Job) announced(c *candidate) bool { return c.awaited && c.awaitedAt == j.steps }
