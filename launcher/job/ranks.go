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

// gangish says whether the program may do without joining.
func (j *Job) gangish() bool { return j.Gang || !j.Source }

func (j *Job) hasJoined() bool { return !j.joined.IsZero() }

// candidates yields the current candidate of each slot.
func (j *Job) candidates() []*candidate {
	var all []*candidate
	for i := range j.slots {
		if c := j.slots[i].current; c != nil {
			all = append(all, c)
		}
	}
	return all
}

// ranked says whether a candidate is part of the generation, or of the first that is to be.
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

// useless says whether every rank has finished, and the candidate was none of them: whatever
// becomes of it, the job has ended well.
func (j *Job) useless(c *candidate) bool { return j.phase == finishing && !j.ranked(c) }

// spare is a candidate that waits to take a rank's place.
func (j *Job) spare() *candidate {
	for _, c := range j.candidates() {
		if c.registered && !c.exited && c.failure == nil && !j.ranked(c) {
			return c
		}
	}
	return nil
}

// start starts the next candidate of a slot.
func (j *Job) start(i int, now time.Time) {
	s := &j.slots[i]
	s.started++
	s.startAt = time.Time{}
	if !j.usable(s.site) {
		from := j.Sites[s.site]
		s.site = j.refuge()
		if j.gangish() && !j.hasJoined() && s.current != nil {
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

// addSpares adds the slots of spares. It is called once the program is known to join: in a gang, a spare
// would run the whole program as one rank too many.
func (j *Job) addSpares() {
	for range j.Spares {
		j.slots = append(j.slots, slot{site: j.refuge()})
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
		j.fail(Cause{Rank: c.rank, Host: c.host, PID: c.pid, Kind: control.KindLaunch, member: c.member, Detail: "called worker.Run although --gang says that no rank does: leave out --gang"}, control.StatusUsage, now)
		return
	}
	m.Slot = c.slot // the launcher's word counts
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
	for _, other := range j.candidates() { // those that ended before it was clear that ranks join
		if other.exited && other.end.Status == 0 {
			j.blame(other, now)
			return
		}
	}
	if first := len(j.slots); j.hasJoined() && j.gangish() {
		j.addSpares()
		for i := first; i < len(j.slots); i++ {
			j.start(i, now)
		}
	}
}

// Count takes in how far a rank says that it is.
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
	j.repeated.heard(r.Generation, r.Step)
	j.recovering = j.recovering && !j.recovers(r)
	if r.Generation == j.gen.ID && !j.held {
		j.hold()
		j.earlier = nil // its ranks have left it
		j.wake()
	}
}

// wake ends processes that were part of a generation for so short a time that they have not heard of it:
// they wait for one to this day. It is no use to them before the others have left that generation, in which
// a rank that gets a signal stops all.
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
		j.cause.Detail = verb(f.Kind) + f.Detail // it knows best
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
			j.fare(Cause{Rank: -1, Host: j.Host, Kind: f.Kind, Detail: f.Detail}, now)
		}
		return
	}
	if deterministic(f) && !j.dispensable(c) { // else its end says so
		j.blame(c, now)
	}
}

// stranded has the ranks connect anew, unless that has not helped before. Where one of them was
// late, it may help as often as it takes.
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
		j.unlink(s, now) // a word that comes late counts too
	}
	if c.exited || s.Generation != j.gen.ID || j.phase != training {
		return
	}
	c.stranded = s.Generation
	if j.anew = words.Line(s.Why); j.anew != "" {
		return // the ranks count themselves
	}
	if late != nil {
		j.anew = fmt.Sprintf("rank %d (pid %d on %s) is still in its own code: others go on waiting for it", late.rank, late.pid, late.host)
		if j.announced(late) || j.onPausedHost(late) {
			j.anew = fmt.Sprintf("rank %d (pid %d on %s) has not connected yet: others continue to wait for it", late.rank, late.pid, late.host)
		}
		j.stuckFrom = 0
		return
	}
	if j.steps > j.stuckAt || j.stuckFrom == 0 {
		j.stuckAt, j.stuckFrom = j.steps, s.Generation
	}
	if tried := s.Generation - j.stuckFrom; tried >= mostStranded {
		j.fail(Cause{
			Rank: c.rank, Host: c.host, PID: c.pid, Step: j.steps, Kind: control.KindLost, member: c.member,
			Detail: fmt.Sprintf("lost its connections again after connecting anew %d times without a step between: %s", tried, s.Detail),
		}, control.StatusTemporary, now)
	}
}

func (j *Job) finish(f control.Finish, now time.Time) {
	c := j.members[f.Member]
	if c == nil {
		return
	}
	if f.Generation < c.finished {
		return // it was sent before the one that is known, and has come late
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
		default: // it was to join, and hears of nothing yet
			c.killAt = now.Add(min(j.Grace, uselessFor))
			j.do(Signal{c.member, syscall.SIGTERM})
		}
	}
}

// finished is the generation whose ranks have all finished. It may be an older one: ranks that
// join wait for the next step of the others, and after the last step there is none.
func (j *Job) finished() (g rendezvous.Generation, all bool) {
	for _, g := range append(j.earlier[:len(j.earlier):len(j.earlier)], j.gen) {
		if !slices.ContainsFunc(g.Members, func(m rendezvous.Member) bool {
			c := j.members[m.ID]
			return c == nil || c.finished != g.ID || c.end.Status != 0 // then its work after worker.Run is not done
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
	case end.Status == 0 && c.failure == nil && j.gangish():
	case j.gangish():
		j.gangExit(c, now)
	default:
		j.blame(c, now)
	}
}

// replace starts a joined rank anew, or ends the job where that is not allowed or no use.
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
	if !j.dispensable(c) && c.ownFault() && (counts || !c.silent) { // ranks that paused together are found one by one
		if n := j.repeated.fails(cmp.Or(c.stalledIn, c.generation), j.slots[c.slot].started, j.steps, now); n >= mostAgain {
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
				j.suspect, j.suspectS = &cause, status
				j.blameAt = now.Add(settleLost)
			}
			return
		}
		j.blame(c, now)
		return
	}
	if now.Sub(c.started) > longestPause { // it lived: what has ended it is another thing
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
	c.remedy = fmt.Sprintf("starting it anew (restart %d of %d)", j.restarts, j.Restarts)
	if j.ranked(c) && j.spare() != nil {
		c.remedy = fmt.Sprintf("a spare takes its place, another is started (restart %d of %d)", j.restarts, j.Restarts)
	}
	for i := range j.slots { // who finished and left before it was known that all had is needed again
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
	// Its last words may say more than its status did.
	if j.cause != nil && j.cause.member == c.member && c.end.Signal == 0 && j.cause.Kind == control.KindExit {
		cause.Times = j.cause.Times
		j.cause, j.status = &cause, status
	} else if j.cause != nil && j.cause.member == c.member {
		j.cause.Stderr = t.Lines
	}
}

// mustRegister is when a candidate has to have registered; zero for never.
func (j *Job) mustRegister(c *candidate) time.Time {
	if c.registered || c.exited || c.released || j.phase != training {
		return time.Time{}
	}
	from := c.started
	if j.gangish() && c.pid != 0 { // without one its host has not said that it runs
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

// regroup commits the next generation if there is to be one.
func (j *Job) regroup(now time.Time) (committed bool) {
	if j.phase != training || !j.hasJoined() && !j.counts() || now.Before(j.fenced) || j.fixed() {
		return false
	}
	leave := j.drains() && j.moved()
	heir := ""
	if leave {
		heir = j.bequeaths()
	}
	var seen []rendezvous.Sighting
	for _, c := range j.members {
		if j.gen.ID == 0 && c.slot >= j.NP {
			continue // so that it starts as it was placed
		}
		if c.registered && !c.released && (j.slots[c.slot].current == c || c.generation == j.gen.ID) {
			state := c.state()
			if leave && state == rendezvous.Registered && j.leaving(c) && c.member != heir {
				state = rendezvous.Leaving
			}
			seen = append(seen, rendezvous.Sighting{
				Member: c.record, By: j.Host, State: state, Since: c.since, Failures: j.slots[c.slot].failures, Stranded: c.stranded,
			})
		}
	}
	slices.SortFunc(seen, func(a, b rendezvous.Sighting) int { return strings.Compare(a.Member.ID, b.Member.ID) })
	policy := j.policy()
	if heir != "" && policy.Max == 1 { // it and the one that takes its place
		policy.Min, policy.Max = 2, 2
	}
	next, why, ok := rendezvous.Next(j.gen, seen, now, policy)
	// Ranks follow one planned generation at a time. Two ahead, they would be fenced from the checkpoint
	// of a stop, which comes just then where a platform ends all hosts at once.
	if !ok || next.Planned && j.gen.Planned && !j.held && j.hostGoes() {
		return false
	}
	switch {
	case j.anew == "":
	case slices.Equal(next.Members, j.gen.Members):
		why = j.anew
	default:
		why += "; " + j.anew
	}
	j.anew = ""
	next.Why = why
	j.advance(next, now)
	return true
}

// advance commits a generation, and gives its members their ranks.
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
