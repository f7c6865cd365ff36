package job

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// maxStranded is how many times the ranks may reconnect after connection errors without completing a step.
// After that, the job fails.
const maxStranded = 3

// stranded handles a live rank's report that it has lost its connections to its peers. It makes all ranks reconnect
// by forming a new generation, and fails the job after too many such attempts. There is no limit if connecting
// failed only because a peer was still busy, or a host was silent.
func (j *Job) stranded(e Stranded, now time.Time) {
	s := e.Stranded
	c := j.members[s.Member]
	if c != nil && (s.Unsaved > 0 || j.gen.Emergency) {
		j.askedToSave(c, s)
		return
	}
	if c == nil || c.exited || j.phase != training {
		return
	}
	j.damage(s)
	late := j.members[e.late]
	silence := j.silenceExplains(s.Generation)
	if late == nil && !silence {
		j.unlink(s, now) // reports from older generations count too
	}
	if c.exited || s.Generation != j.gen.ID || j.phase != training {
		return
	}
	c.stranded = s.Generation
	if j.regroupWhy = words.Line(s.Why); j.regroupWhy != "" {
		return // the ranks limit these retries themselves
	}
	if late != nil && late.exited {
		return // its replacement starts the next generation
	}
	if late != nil {
		j.regroupWhy = fmt.Sprintf("rank %d (pid %d on %s) is still in its own code: others continue to wait for it", late.rank, late.pid, late.host)
		if j.announced(late) || j.onSilentHost(late) {
			j.regroupWhy = fmt.Sprintf("rank %d (pid %d on %s) has not connected yet: others continue to wait for it", late.rank, late.pid, late.host)
		}
		j.stuckFrom = 0
		return
	}
	if silence {
		j.stuckFrom = 0
		return
	}
	if j.steps > j.stuckAt || j.stuckFrom == 0 {
		j.stuckAt, j.stuckFrom = j.steps, s.Generation
	}
	if tried := s.Generation - j.stuckFrom; tried >= maxStranded {
		j.fail(Cause{
			Rank: c.rank, Host: c.host, PID: c.pid, Step: j.steps, Kind: control.KindLost, member: c.member,
			Detail: fmt.Sprintf("lost its connections again after reconnecting %d times without completing a step: %s", tried, s.Detail),
		}, control.StatusTemporary, now)
	}
}

// regroup forms and commits a new generation if the job's membership must change or its ranks must reconnect. It
// reports whether it did.
func (j *Job) regroup(now time.Time) (committed bool) {
	if j.phase != training || !j.hasJoined() && !j.counts() || now.Before(j.fenced) || j.fixed() {
		return false
	}
	if j.gen.ID == 0 && slices.ContainsFunc(j.slots[:j.NP], func(s slot) bool { return !s.current.registered }) {
		return false // the first generation needs all ranks
	}
	leave := j.drains() && j.moved()
	donor := ""
	if leave {
		donor = j.stateDonor()
	}
	prev, seen := j.numbering()
	for _, c := range j.members {
		if j.gen.ID == 0 && c.slot >= j.NP {
			continue // keep spares out, so that the first generation matches the placement
		}
		if c.registered && !c.released && (j.slots[c.slot].current == c || c.generation == j.gen.ID) {
			state := c.state()
			if leave && state == rendezvous.Registered && j.leaving(c) && c.member != donor {
				state = rendezvous.Leaving
			}
			seen = append(seen, rendezvous.Sighting{
				Member: c.record, By: j.Host, State: state, Since: c.since, Failures: j.slots[c.slot].failures, Stranded: c.stranded,
			})
		}
	}
	slices.SortFunc(seen, func(a, b rendezvous.Sighting) int { return strings.Compare(a.Member.ID, b.Member.ID) })
	policy := j.policy()
	if donor != "" && policy.Max == 1 { // the donor and its replacement
		policy.Min, policy.Max = 2, 2
	}
	next, why, ok := rendezvous.Next(prev, seen, now, policy)
	// Ranks follow one planned generation at a time. If the job were two ahead, they would be fenced from writing
	// the checkpoint for a stop. Such a stop comes at just this moment when a platform shuts down all hosts
	// together.
	if !ok || next.Planned && j.gen.Planned && !j.held && j.hostGoes() {
		return false
	}
	switch {
	case j.regroupWhy == "":
	case slices.Equal(next.Members, j.gen.Members):
		why = j.regroupWhy
	default:
		why += "; " + j.regroupWhy
	}
	j.regroupWhy = ""
	next.Why = why
	j.advance(next, now)
	return true
}

// advance makes next the job's current generation, publishes it with a Commit action, and assigns ranks to its
// members.
func (j *Job) advance(next rendezvous.Generation, now time.Time) {
	j.do(Commit{j.gen.ID, next})
	before := j.gen
	j.gen, j.since = next, now
	if before.ID > 0 {
		j.earlier = append(j.earlier, before)
		j.note("generation %d: %s", next.ID, next.Why)
	}
	j.release(before)
	for r, m := range next.Members {
		c := j.members[m.ID]
		c.generation = next.ID
		if c.rank != r && !(j.keeps && next.Emergency) {
			c.rank = r
			j.do(Label{c.member, r})
		}
	}
	if !next.Emergency {
		j.numbered = next.Members
		j.labelSpares()
	}
	j.held = false
	if !slices.ContainsFunc(next.Members, func(m rendezvous.Member) bool { return j.members[m.ID].holds }) {
		j.hold()
	}
}

// wake sends SIGTERM to worker processes that the job no longer needs but that are still waiting to be assigned a
// rank. Such a process was added to the job and removed again so quickly that it never learned of either change.
//
// wake must not be called until the other ranks have left the generation (the period with fixed membership) that
// included the process, because signaling one rank stops all ranks of its generation.
func (j *Job) wake() {
	for _, c := range j.candidates() {
		if c.released && c.alive() && !c.holds && j.phase == training {
			j.do(Signal{c.member, syscall.SIGTERM})
		}
	}
}
