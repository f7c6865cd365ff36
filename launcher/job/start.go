package job

import (
	"cmp"
	"slices"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// start starts a new worker process in slot i. It moves the slot to another host if its own is lost or draining.
func (j *Job) start(i int, now time.Time) {
	j.rehome(i)
	j.launch(i, j.places()[i], now)
}

// launch starts a new worker process in slot i, at the given place.
func (j *Job) launch(i int, place Place, now time.Time) {
	s := &j.slots[i]
	s.started++
	s.startAt = time.Time{}
	c := &candidate{member: memberID(i, s.started), slot: i, rank: i, host: j.Sites[s.site], started: now, since: now, restarts: j.restarts + j.forgiven}
	if j.hasJoined() {
		c.settles, c.replaces = now.Add(settleIn), j.keeps
	}
	if old := s.current; old != nil {
		c.rank = old.rank
		if !slices.ContainsFunc(j.gen.Members, func(m rendezvous.Member) bool { return m.ID == old.member }) && old.drained {
			delete(j.members, old.member)
		}
	}
	s.current = c
	j.members[c.member] = c
	j.do(Start{Member: c.member, Slot: i, Attempt: j.attempt, Place: place, Restarts: c.restarts, MaxRestarts: j.maxRestarts(), Spare: j.keeps, Warm: j.wantsWarm()})
	if c.rank != i {
		j.do(Label{c.member, c.rank})
	}
	j.labelSpares()
}

// rehome moves slot i to another host if its own is lost or draining.
func (j *Job) rehome(i int) {
	s := &j.slots[i]
	if j.usable(s.site) {
		return
	}
	from := j.Sites[s.site]
	s.site = j.pickHost()
	if j.mayBeGang() && !j.hasJoined() && s.current != nil {
		j.at(from).warn("restarting rank %d on host %s instead of %s, so that host has one more local rank", i, j.Sites[s.site], from)
	}
}

func (j *Job) startAll(now time.Time) {
	for i := range j.slots { // first, because each rank's environment describes where the others are
		j.rehome(i)
	}
	j.gangHosts, j.launches = make([]string, len(j.slots)), 0
	for i, place := range j.places() {
		j.gangHosts[i] = place.Host
		j.launch(i, place, now)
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
		c.record.Fixed, c.record.FixedSize = false, false
		if m.FixedSize {
			j.fixSize()
		}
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
	if m.KeepRanks && !j.hasJoined() && !j.keepRanks(c, now) {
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
		if j.wantsWarm() { // spares take their place
			j.do(EndWarm{})
		}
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

// mustRegister returns the deadline by which worker process c must call worker.Run, or the zero time if it has
// none.
func (j *Job) mustRegister(c *candidate) time.Time {
	if c.registered || c.fetching || c.exited || c.released || j.phase != training {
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
