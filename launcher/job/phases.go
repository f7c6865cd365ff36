package job

import (
	"fmt"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// When all ranks have finished, nobody knows yet whether the program exits or calls worker.Run again.
// If it does, its ranks register again, and the job goes back to training.

// continues reports whether a rank has called worker.Run again since all had finished.
func (j *Job) continues(c *candidate) bool { return c.alive() && c.record.After == j.gen.ID }

// exitedAfterRun handles the exit of a process once all ranks have finished. A rank that fails then
// fails the job, because its work after worker.Run is not done. If it was killed, or lost with its host,
// that can wait: the others may finish their own work, or begin a phase in which it is replaced.
func (j *Job) exitedAfterRun(c *candidate, now time.Time) {
	switch {
	case c.end.Status == 0 || !j.ranked(c):
	case c.failure != nil || c.ownFault():
		j.blame(c, now)
	case j.suspect == nil:
		cause, status := causeOf(c, j.steps)
		j.suspect, j.suspectS, j.blameAt = &cause, status, now.Add(j.StartTimeout)
	}
}

// nextPhase has the job train again once every process has exited or has called worker.Run again, and
// some have.
func (j *Job) nextPhase(now time.Time) {
	all := j.candidates()
	if j.phase != finishing || !slices.ContainsFunc(all, j.continues) || slices.ContainsFunc(all, func(c *candidate) bool { return c.alive() && !j.continues(c) }) {
		return
	}
	j.phase, j.gen.Done, j.held = training, false, false
	j.suspect, j.blameAt, j.killAt, j.finishedAt = nil, time.Time{}, time.Time{}, time.Time{}
	done := all[slices.IndexFunc(all, j.continues)].record.Phase
	j.summaries[done] = j.members[j.gen.Members[0].ID].summary
	j.anew = fmt.Sprintf("phase %d begins", done+1)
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
