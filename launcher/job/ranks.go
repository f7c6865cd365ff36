package job

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// mayBeGang reports whether the program is allowed to run without using the worker API. Its ranks are then a gang:
// they can only fail and restart together.
func (j *Job) mayBeGang() bool { return j.Gang || !j.Source }

func (j *Job) hasJoined() bool { return !j.joined.IsZero() }

// candidates returns the most recently started worker process of each slot, including processes that have exited.
func (j *Job) candidates() []*candidate {
	var all []*candidate
	for i := range j.slots {
		if c := j.slots[i].current; c != nil {
			all = append(all, c)
		}
	}
	return all
}

// ranked reports whether worker process c has a rank in the current generation, or is planned to have one in the
// first generation. A spare has no rank.
func (j *Job) ranked(c *candidate) bool {
	if j.gen.ID == 0 {
		return c.slot < j.NP
	}
	if j.gen.Done {
		_, finished := j.gen.Rank(c.member)
		return finished
	}
	return c.generation == j.gen.ID
}

// useless reports whether training has finished and worker process c had no rank in it. Its failure then doesn't
// affect the job's result.
func (j *Job) useless(c *candidate) bool { return j.phase == finishing && !j.ranked(c) }

// spare returns a registered worker process that has no rank and can replace a failed one, or nil.
func (j *Job) spare() *candidate {
	for _, c := range j.candidates() {
		if c.registered && !c.exited && c.failure == nil && !j.ranked(c) {
			return c
		}
	}
	return nil
}

// start starts a new worker process in slot i. It moves the slot to another host if its own is lost or draining.
func (j *Job) start(i int, now time.Time) {
	s := &j.slots[i]
	s.started++
	s.startAt = time.Time{}
	if !j.usable(s.site) {
		from := j.Sites[s.site]
		s.site = j.pickHost()
		if j.mayBeGang() && !j.hasJoined() && s.current != nil {
			j.at(from).warn("restarting rank %d on host %s instead of %s, so that host has one more local rank", i, j.Sites[s.site], from)
		}
	}
	c := &candidate{member: memberID(i, s.started), slot: i, rank: i, host: j.Sites[s.site], started: now, since: now, restarts: j.restarts + j.forgiven}
	if j.hasJoined() {
		c.settles = now.Add(settleIn)
	}
	if old := s.current; old != nil {
		c.rank = old.rank
		if !slices.ContainsFunc(j.gen.Members, func(m rendezvous.Member) bool { return m.ID == old.member }) && old.drained {
			delete(j.members, old.member)
		}
	}
	s.current = c
	j.members[c.member] = c
	j.do(Start{Member: c.member, Slot: i, Attempt: j.attempt, Place: j.placeOf(i), Restarts: c.restarts, MaxRestarts: j.maxRestarts()})
	if c.rank != i {
		j.do(Label{c.member, c.rank})
	}
}

func (j *Job) startAll(now time.Time) {
	for i := range j.slots {
		j.start(i, now)
	}
}

// addSpares adds the slots for spares, which are standby processes that replace failed ranks. It is only called
// once the program is known to use the worker API. In any other program, a spare would not wait, but run as an
// extra rank.
func (j *Job) addSpares() {
	for range j.Spares {
		j.slots = append(j.slots, slot{site: j.pickHost()})
	}
}

func (j *Job) register(m rendezvous.Member, now time.Time) {
	c := j.members[m.ID]
	if c == nil || c.exited || j.phase >= restarting {
		return
	}
	if c.registered {
		m.Slot, m.PID = c.slot, c.record.PID
		c.fixed, c.record = m.Fixed, m
		c.record.Fixed = false
		j.needs(m.Least)
		return
	}
	if j.Gang {
		j.fail(Cause{
			Rank: c.rank, Host: c.host, PID: c.pid, Kind: control.KindLaunch, member: c.member,
			Detail: "called worker.Run although --gang says that no rank does: remove --gang",
		}, control.StatusUsage, now)
		return
	}
	m.Slot = c.slot // the launcher's slot is authoritative
	if m.PID == 0 {
		m.PID = c.pid
	}
	c.registered, c.record, c.since = true, m, now
	j.needs(m.Least)
	switch {
	case j.hasJoined() || j.counts():
		return
	case m.Gang:
		j.counted = now
	default:
		j.joined = now
	}
	for _, other := range j.candidates() { // find ranks that exited before the program was known to use the worker API
		if other.exited && other.end.Status == 0 {
			j.blame(other, now)
			return
		}
	}
	first := len(j.slots)
	if j.hasJoined() && j.mayBeGang() {
		j.addSpares()
		for i := first; i < len(j.slots); i++ {
			j.start(i, now)
		}
	}
}

// Count updates the job's step count, epoch count and values from a rank's report.
func (j *Job) Count(r control.Report) {
	if c := j.members[r.Member]; c != nil {
		c.step = max(c.step, r.Step)
	}
	j.steps = max(j.steps, r.Step)
	j.epochs = max(j.epochs, r.Epoch)
	j.values = control.Merged(j.values, r.Values)
	if r.Values != nil {
		j.leftOut = slices.DeleteFunc(j.leftOut, r.Values.Has)
	}
	if r.LeftOut != nil {
		j.leftOut = slices.AppendSeq(j.leftOut, maps.Keys(*r.LeftOut))
		slices.Sort(j.leftOut)
		j.leftOut = slices.Compact(j.leftOut)
	}
}

func (j *Job) report(r control.Report) {
	j.Count(r)
	j.repeated.observe(r.Generation, r.Step)
	j.recovering = j.recovering && !j.recovers(r)
	if r.Generation == j.gen.ID && !j.held {
		j.hold()
		j.earlier = nil // all ranks have left the older generations
		j.wake()
	}
}

// wake sends SIGTERM to processes that the job no longer needs but that are still waiting to become ranks. Such a
// process was a member of a generation so briefly that it never learned of it.
//
// wake must not be called until the other ranks have left that generation, because a signal to one rank stops all
// ranks of its generation.
func (j *Job) wake() {
	for _, c := range j.candidates() {
		if c.released && c.alive() && !c.holds && j.phase == training {
			j.do(Signal{c.member, syscall.SIGTERM})
		}
	}
}

func (j *Job) failed(f control.Failure, now time.Time) {
	c := j.members[f.Member]
	if c == nil || c.exited || c.released || j.useless(c) {
		return
	}
	if f.Kind == control.KindHelp {
		if j.phase == training {
			j.windDown(control.Command{Stop: true, Why: f.Detail}, now) // a signal could end rank 0 before it prints the help
		}
		return
	}
	own := true
	if f.Blame != nil && f.Generation == j.gen.ID && *f.Blame >= 0 && *f.Blame < len(j.gen.Members) {
		c = j.members[j.gen.Members[*f.Blame].ID]
		own = c.member == f.Member
	}
	if own || c.failure == nil {
		c.failure, c.since = &f, now
	}
	if own && j.cause != nil && j.cause.member == c.member && j.cause.Kind == f.Kind {
		j.cause.Detail = verb(f.Kind) + f.Detail // a rank's own report is the most accurate
	}
	if f.Saved != "" && j.saves.path == "" {
		j.saves.path, j.saves.run = f.Saved, f.SavedRun
	}
	if f.Setup != nil {
		c.setup = f.Setup
	}
	if f.Kind == control.KindPaused || f.Kind == control.KindMaxSteps {
		j.finalValues, j.steps = control.Merged(j.finalValues, f.Values), max(j.steps, f.Step)
		if j.phase == training {
			j.stopResumable(Cause{Rank: -1, Host: j.Host, Kind: f.Kind, Detail: f.Detail}, now)
		}
		return
	}
	if deterministic(f) && !j.dispensable(c) { // otherwise it is handled when the process exits
		j.blame(c, now)
	}
}

// stranded handles a live rank's report that it has lost its connections to its peers. It makes all ranks reconnect
// by forming a new generation, and fails the job after too many such attempts. There is no limit if connecting
// failed only because a peer was still busy.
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
	if late == nil {
		j.unlink(s, now) // reports from older generations count too
	}
	if c.exited || s.Generation != j.gen.ID || j.phase != training {
		return
	}
	c.stranded = s.Generation
	if j.regroupWhy = words.Line(s.Why); j.regroupWhy != "" {
		return // the ranks limit these retries themselves
	}
	if late != nil {
		j.regroupWhy = fmt.Sprintf("rank %d (pid %d on %s) is still in its own code: others continue to wait for it", late.rank, late.pid, late.host)
		if j.announced(late) || j.onPausedHost(late) {
			j.regroupWhy = fmt.Sprintf("rank %d (pid %d on %s) has not connected yet: others continue to wait for it", late.rank, late.pid, late.host)
		}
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

func (j *Job) finish(f control.Finish, now time.Time) {
	c := j.members[f.Member]
	if c == nil {
		return
	}
	if f.Generation < c.finished {
		return // an older record that arrived late
	}
	c.finished, c.summary, c.since, c.holds = f.Generation, f.Summary, now, true
	j.finalValues, j.bundle = control.Merged(j.finalValues, f.Values), cmp.Or(f.Bundle, j.bundle)
	j.steps = max(j.steps, f.Step)
	c.step = max(c.step, f.Step)
	if j.phase != training || j.gen.ID == 0 || j.counts() { // a gang ends when its ranks exit
		return
	}
	trained, all := j.finished()
	if !all {
		return
	}
	next := rendezvous.Generation{ID: j.gen.ID + 1, Members: trained.Members, Why: "every rank has finished", Done: true}
	j.do(Commit{j.gen.ID, next})
	j.gen, j.earlier = next, nil
	j.phase = finishing
	j.dropStarts()
	j.finishedAt, j.killAt = now, now.Add(j.exitWithin())
	for _, c := range j.candidates() {
		switch {
		case c.exited || j.ranked(c):
		case c.registered:
			c.killAt = now.Add(j.Grace)
		default: // it has not registered, so it receives no commands
			c.killAt = now.Add(min(j.Grace, uselessFor))
			j.do(Signal{c.member, syscall.SIGTERM})
		}
	}
}

// finished returns the generation whose ranks have all finished training, if any. That is not always the newest
// one. The running ranks switch to a new generation at their next step, so one that was formed during the last step
// never takes effect.
func (j *Job) finished() (g rendezvous.Generation, all bool) {
	for _, g := range append(j.earlier[:len(j.earlier):len(j.earlier)], j.gen) {
		if !slices.ContainsFunc(g.Members, func(m rendezvous.Member) bool {
			c := j.members[m.ID]
			return c == nil || c.finished != g.ID || c.end.Status != 0 // a failed exit means that its work after worker.Run is incomplete
		}) {
			return g, true
		}
	}
	return g, false
}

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
	usedUp := counts && j.restarts >= j.Restarts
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
	if now.Sub(c.started) > longestPause { // it ran for a while, so this is not a crash loop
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
	c.remedy = fmt.Sprintf("restarting it (restart %d of %d)", j.restarts, j.Restarts)
	if j.ranked(c) && j.spare() != nil {
		c.remedy = fmt.Sprintf("a spare takes its place, and a new spare is started (restart %d of %d)", j.restarts, j.Restarts)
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

// mustRegister returns the deadline by which worker process c must call worker.Run, or the zero time if it has
// none.
func (j *Job) mustRegister(c *candidate) time.Time {
	if c.registered || c.exited || c.released || j.phase != training {
		return time.Time{}
	}
	from := c.started
	if j.mayBeGang() && c.pid != 0 { // a PID of 0 means that its agent has not confirmed the start
		first := cmp.Or(j.joined, j.counted)
		if first.IsZero() {
			return time.Time{}
		}
		if first.After(from) {
			from = first
		}
	}
	return from.Add(j.StartTimeout)
}

// regroup forms and commits a new generation if the job's membership must change or its ranks must reconnect. It
// reports whether it did.
func (j *Job) regroup(now time.Time) (committed bool) {
	if j.phase != training || !j.hasJoined() && !j.counts() || now.Before(j.fenced) || j.fixed() {
		return false
	}
	leave := j.drains() && j.moved()
	donor := ""
	if leave {
		donor = j.stateDonor()
	}
	var seen []rendezvous.Sighting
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
	next, why, ok := rendezvous.Next(j.gen, seen, now, policy)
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
		if c.rank != r {
			c.rank = r
			j.do(Label{c.member, r})
		}
	}
	j.held = false
	if !slices.ContainsFunc(next.Members, func(m rendezvous.Member) bool { return j.members[m.ID].holds }) {
		j.hold()
	}
}
