package job

import (
	"cmp"
	"fmt"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// While a live rank holds the state, the job does not end without saving it. Ranks that are asked
// to stop normally save after their next step. A rank that cannot reach a step, because a peer is
// gone or its own program has failed, asks for an emergency generation before it exits:
//
//	rank    Stranded{Unsaved} ──►           connect, synchronize, save ──► Saved ──► exit
//	job                    commit the live ranks, with Emergency set
//
// Until the checkpoint is written the grace period does not apply. The wait ends only at the
// scheduler's deadline, or after control.SavePatience without progress.

// saves tracks a job's checkpoints: the newest one, the one that it resumed from, and the progress of the final one
// when the job is ending.
type saves struct {
	path, run string        // of the newest checkpoint
	step      int           // of that checkpoint
	resumed   control.Saved // the checkpoint that the ranks resumed from last
	failed    int           // checkpoints that could not be written
	owed      bool          // the job is ending and expects a final checkpoint
	concluded bool          // the final checkpoint was written or has failed
	tried     uint64        // the last emergency generation that has written its checkpoint or failed to
	progress  time.Time     // when that checkpoint last made progress
	announced bool          // the job has logged that it is waiting for it
	failure   string        // why there will be no last checkpoint
	fallback  string        // a copy of the checkpoint that could not be written
	unwritten bool          // failure is a write error
}

// recordSave handles a rank's report about a checkpoint.
func (j *Job) recordSave(s control.Saved, now time.Time) {
	v := &j.saves
	if !s.Resumed {
		j.steps = max(j.steps, s.Step)
	}
	switch {
	case s.Pending != "":
		if c := j.members[s.Pending]; c != nil {
			c.holds = true
		}
		v.progress, v.concluded = now, v.concluded && s.Step <= v.step
		return
	case s.Error != "":
		v.failed++
		if !s.Background {
			v.failure, v.unwritten, v.fallback = words.Line(s.Error), true, cmp.Or(s.Path, v.fallback)
		}
	default:
		v.path, v.run, v.step = s.Path, s.Run, s.Step
		v.failure, v.unwritten, v.fallback = "", false, ""
		if s.Resumed {
			v.resumed = s
		}
	}
	if s.Background || s.Resumed {
		return
	}
	if j.gen.Emergency && s.Generation == j.gen.ID {
		v.tried = j.gen.ID
		for _, m := range j.gen.Members {
			j.members[m.ID].unsaved = false
		}
	}
	if v.owed && j.giveUpAt.IsZero() { // the grace period starts again, for the ranks to exit
		j.killAt, v.concluded = j.graceFrom(now), true
	}
}

// holders returns the live ranks that hold training state and can still save it in a checkpoint.
func (j *Job) holders() (all []*candidate) {
	for _, c := range j.candidates() {
		if c.holds && c.alive() && c.failure == nil && c.stalled == "" {
			all = append(all, c)
		}
	}
	return all
}

// saving reports whether the job is ending and its ranks may still write a last checkpoint.
func (j *Job) saving() bool { return j.saves.owed && !j.saves.concluded && len(j.holders()) > 0 }

// awaitSave postpones killing the ranks of an ending job while they may still checkpoint steps that have not been
// saved. It reports whether it did.
func (j *Job) awaitSave(now time.Time) bool {
	v := &j.saves
	if !j.saving() || j.steps <= v.step {
		return false
	}
	until := j.beforeDeadline(v.progress.Add(max(control.SavePatience, j.Grace)))
	if !now.Before(until) {
		v.failure = fmt.Sprintf("the ranks had made no progress for %v, and were killed", now.Sub(v.progress).Round(time.Second))
		if until.Equal(j.deadline) {
			v.failure = "the scheduler's deadline came first; --checkpoint-every limits what that costs"
		}
		return false
	}
	if !v.announced {
		v.announced = true
		j.note("waiting for the ranks to save step %d; gorun stop --now %s kills them", j.steps, j.Job)
	}
	if j.killAt = now.Add(j.Grace); until.Before(j.killAt) {
		j.killAt = until
	}
	return true
}

// askedToSave handles a rank's request for an emergency generation, in which the surviving ranks reconnect only to
// save a checkpoint. If the ranks of an emergency generation lose their connections, the request is for another
// one.
func (j *Job) askedToSave(c *candidate, s control.Stranded) {
	if s.Generation == j.gen.ID {
		c.stranded = s.Generation
	}
	if s.Unsaved > 0 {
		c.unsaved, c.holds, j.saves.concluded = true, true, false
		j.steps = max(j.steps, s.Unsaved)
	}
}

// emergency forms an emergency generation if a rank has asked for one. In such a generation, the surviving ranks
// reconnect only to save a checkpoint. emergency reports whether a rank is waiting for that checkpoint, in which
// case no other generation may be formed yet.
func (j *Job) emergency(now time.Time) bool {
	if j.phase != training && j.phase != stopping || j.gen.Done || !j.giveUpAt.IsZero() {
		return false
	}
	var live []rendezvous.Member
	var empty []*candidate                                                               // replacements that may run the script's setup for minutes, and have nothing to save
	asked, stranded := j.gen.Emergency && j.saves.tried != j.gen.ID && j.saving(), false // the rank that asked may have died since
	for _, m := range j.gen.Members {
		switch c := j.members[m.ID]; {
		case c.state() != rendezvous.Registered || c.stalled != "":
		case j.keeps && j.phase == stopping && !c.holds:
			empty = append(empty, c)
		default:
			live = append(live, m)
			asked, stranded = asked || c.unsaved, stranded || c.stranded == j.gen.ID
		}
	}
	if asked = asked && len(live) > 0; !asked || j.gen.Emergency && !stranded && len(live) == len(j.gen.Members) {
		return asked
	}
	why := fmt.Sprintf("%s for an emergency checkpoint", words.Plural(len(live), "rank"))
	j.advance(rendezvous.Generation{ID: j.gen.ID + 1, Members: live, Why: why, Emergency: true}, now)
	for _, c := range empty {
		j.do(Signal{c.member, syscall.SIGKILL})
	}
	return true
}

// holdUpSave returns Stalled events for ranks that keep the others from saving the final checkpoint. It does so
// only if the other ranks hold all of the training state. The job then doesn't need the blocking ranks, so it waits
// no longer than the heartbeat timeout for them.
func (s *Stalls) holdUpSave(j *Job, now time.Time) (all []Event) {
	limit := max(min(s.limit, j.Grace), 3*control.PulseEvery(s.limit))
	var late []string
	waiting := false
	for _, c := range j.holders() {
		h := s.heartbeats[c.member]
		switch quiet := now.Sub(h.at); {
		case h.at.IsZero():
		case quiet >= limit, h.pulse.Doing == control.Works && h.pulse.For()+quiet >= limit:
			late = append(late, c.member)
			all = append(all, Stalled{member: c.member, why: "kept the others from saving a checkpoint", silent: true})
		case h.pulse.Doing == control.Waits && h.pulse.For()+quiet >= limit/2:
			waiting = true
		}
	}
	if !waiting || j.onlyCopy(among(late...)) {
		return nil
	}
	return all
}

// judgeSaves records in the job's result v whether and why its last steps were not checkpointed. If the job was
// stopped but could not write its checkpoint, judgeSaves also changes the exit status, so that nobody expects to
// resume it without loss.
func (j *Job) judgeSaves(v *Verdict) {
	s := j.saves
	v.FailedSaves = s.failed
	if v.OK || !j.Checkpoint || !j.hasJoined() || j.steps <= s.step || v.Cause.Kind == control.KindPaused {
		return
	}
	v.Fallback = s.fallback
	v.Unsaved = cmp.Or(s.failure, "no rank that could save it was left")
	if s.concluded && !s.unwritten { // the job had rolled back to a checkpoint or a snapshot
		v.Unsaved = fmt.Sprintf("the ranks held only step %d", s.step)
	}
	if s.unwritten && v.Stopped() {
		v.Status = control.StatusCheckpoint
	}
}
