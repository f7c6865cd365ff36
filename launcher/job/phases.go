package job

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// When all ranks have finished, the program may either exit or call worker.Run again. In the second case its ranks
// register again, and the job goes back to training.

// continues reports whether rank c has called worker.Run again, after all ranks finished the previous call.
func (j *Job) continues(c *candidate) bool { return c.alive() && c.record.After == j.gen.ID }

// exitedAfterRun handles the exit of a process once all ranks have finished training. A rank that fails at this
// point fails the job, because its work after worker.Run is incomplete.
//
// If the rank was killed or lost with its host, the decision is delayed. That lets the other ranks finish their own
// work. If they call worker.Run again instead, the rank is replaced.
func (j *Job) exitedAfterRun(c *candidate, now time.Time) {
	switch {
	case c.end.Status == 0 || !j.ranked(c):
	case c.failure != nil || c.ownFault():
		j.blame(c, now)
	case j.suspect == nil:
		cause, status := causeOf(c, j.steps)
		j.suspect, j.suspectStatus, j.blameAt = &cause, status, now.Add(j.StartTimeout)
	}
}

// nextPhase resumes training for a program that calls worker.Run more than once. Each call is a phase. The next
// phase starts once every live process has made its next call, provided that at least one is alive.
func (j *Job) nextPhase(now time.Time) {
	all := j.candidates()
	if j.phase != finishing || !slices.ContainsFunc(all, j.continues) ||
		slices.ContainsFunc(all, func(c *candidate) bool { return c.alive() && !j.continues(c) }) {
		return
	}
	j.phase, j.gen.Done, j.held = training, false, false
	j.suspect, j.blameAt, j.killAt, j.finishedAt = nil, time.Time{}, time.Time{}, time.Time{}
	done := all[slices.IndexFunc(all, j.continues)].record.Phase
	j.summaries[done] = j.members[j.gen.Members[0].ID].summary
	j.regroupWhy = fmt.Sprintf("phase %d begins", done+1)
	j.gen.Members = slices.Clone(j.gen.Members)
	for rank, m := range j.gen.Members {
		c := j.members[m.ID]
		j.gen.Members[rank] = c.record
		c.generation, c.stranded, c.released, c.summary = j.gen.ID, j.gen.ID, false, nil
		j.slots[c.slot].retired = false
	}
	for _, c := range all {
		switch s := &j.slots[c.slot]; {
		case c.alive() || s.retired || j.phase != training:
		case slices.ContainsFunc(j.gen.Members, func(m rendezvous.Member) bool { return m.ID == c.member }):
			j.replace(c, now)
		default: // a spare
			s.startAt = now
		}
	}
}
