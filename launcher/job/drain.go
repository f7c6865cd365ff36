package job

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// errEnding is why a job changes no more.
var errEnding = errors.New("the job is about to end")

// Unused is why ranks can't leave a host: the job has none there.
type Unused string

// Error names the hosts that the job uses.
func (u Unused) Error() string { return string(u) }

// drains says whether ranks are to leave: their host, or for being slow.
func (j *Job) drains() bool {
	for site, s := range j.stays {
		if _, gone := j.lost[site]; s.draining && !gone {
			return true
		}
	}
	return j.evicts()
}

// hostGoes says whether ranks are to leave a host that is about to go.
func (j *Job) hostGoes() bool {
	for site, s := range j.stays {
		if _, gone := j.lost[site]; s.draining && s.leaves && !gone {
			return true
		}
	}
	return false
}

// MayReturn says whether the job keeps off a host because it was asked to.
func (j *Job) MayReturn(host string) bool {
	site := slices.Index(j.Sites, host)
	return site >= 0 && j.stayAt(site).draining
}

// MayDrain says why ranks can't leave a host, nil if they can, and whether they have.
func (j *Job) MayDrain(host string) (done bool, err error) {
	site := slices.Index(j.Sites, host)
	if _, gone := j.lost[site]; site < 0 || gone {
		return false, Unused("it uses " + j.shortText())
	}
	switch {
	case j.phase != training:
		return false, errEnding
	case j.gen.ID == 0:
		return false, fmt.Errorf("its ranks have not begun to train, or never call worker.Run: only a job that trains can leave a host")
	case j.fixed():
		return false, errFixed
	}
	s := j.stayAt(site)
	if err := j.fits(site); err != nil && !j.Joins { // else hosts may join
		return false, err
	}
	return s.told, nil
}

// fits says why the job can't do without a host, as far as slots go.
func (j *Job) fits(site int) error {
	s := j.stayAt(site)
	was := s.draining
	s.draining = true
	room, left := j.room(), j.shortText()
	s.draining = was
	need, remedy := j.NP, "--min-np allows fewer, --oversubscribe more on a host"
	if j.elastic() {
		need, remedy = j.MinNP, "--min-np allows fewer"
	}
	if room >= need {
		return nil
	}
	return fmt.Errorf("%s without host %s: there is %s: add a host, or start the job anew: %s", words.Plural(need, "rank"), j.Sites[site], left, remedy)
}

// Ranks that are to leave a host wait for so long for others to join, and after each for the next.
const (
	roomWithin = 6 * time.Second
	roomNext   = 3 * time.Second
)

// await has ranks that are to leave a host wait for more hosts, where one has joined just now.
func (j *Job) await(now time.Time) {
	for site, s := range j.stays {
		if next := now.Add(roomNext); s.draining && !s.roomBy.IsZero() && s.roomBy.Before(next) && j.fits(site) != nil {
			s.roomBy = next
		}
	}
}

// crowds is what becomes of a host that can't be left, because none has joined.
func (j *Job) crowds(site int, now time.Time) {
	s := j.stayAt(site)
	s.roomBy = time.Time{}
	err := j.fits(site)
	if _, gone := j.lost[site]; gone || !s.draining || s.told || err == nil {
		return
	}
	if s.leaves {
		j.cramp(site, DrainAsked{By: "its agent was asked to end"}, now)
	} else {
		j.stay(site, err.Error())
	}
	j.adapt(now)
}

// expects says whether a host is to be left, and others may yet join that have room.
func (j *Job) expects() bool {
	for site, s := range j.stays {
		if _, gone := j.lost[site]; !gone && s.draining && !s.roomBy.IsZero() {
			return true
		}
	}
	return false
}

// drain has ranks leave a host, after a step that all complete, or lets them come back.
// Where the host is about to go, and there is no room elsewhere, the job saves and ends.
func (j *Job) drain(e DrainAsked, now time.Time) {
	if e.Last {
		j.goWith(e, "no other keeps the job", now)
		return
	}
	site := slices.Index(j.Sites, e.Host)
	if e.Leaves {
		site = j.siteOf(e.Host)
	}
	_, gone := j.lost[site]
	switch unused := site < 0 || gone; {
	case unused && e.Closed:
		j.shut[e.Host] = now
		return
	case e.Undo:
		delete(j.shut, e.Host)
	case unused:
		return
	}
	if site < 0 || j.phase != training {
		return
	}
	host, s := j.Sites[site], j.stayAt(site)
	if e.Undo {
		if s.draining && !s.leaves {
			s.draining, s.told = false, false
			j.at(host).note("gorun drain --undo (%s): host %s may be used again", e.By, host)
		}
		return
	}
	_, err := j.MayDrain(host)
	switch {
	case s.draining && (s.leaves || !e.Leaves):
		return
	case err != nil && !e.Leaves:
		return // it was refused, or is about to be
	case err != nil && j.gen.ID == 0:
		j.endAgents(site) // as if it were lost
		return
	case errors.Is(err, errFixed) && j.occupied(site):
		e.Host = host
		j.goWith(e, "its program needs the ranks that it has", now)
		return
	case err != nil && !j.cramp(site, e, now):
		return
	}
	s.draining, s.closed, s.leaves, s.told, s.roomBy = true, e.Closed, e.Leaves, false, time.Time{}
	if err == nil && j.fits(site) != nil {
		s.roomBy = now.Add(roomWithin)
	}
	n := 0
	for _, c := range j.candidates() {
		if j.leaving(c) && j.slots[c.slot].site == site {
			n++
		}
	}
	move := "move"
	if n == 1 {
		move = "moves"
	}
	j.at(host).note("host %s is to be left (%s): its %s %s to other hosts, or the job becomes smaller", host, e.By, words.Plural(n, "rank"), move)
	for i := range j.slots { // who has no rank goes at once
		if c := j.slots[i].current; c != nil && j.leaving(c) && !j.ranked(c) {
			j.dismiss(c)
		}
	}
}

// cramp says whether ranks move from a host that goes although others have no slots for them. Those of an
// elastic job don't: it goes on with the state that others have, as if the host were lost.
func (j *Job) cramp(site int, e DrainAsked, now time.Time) bool {
	e.Host = j.Sites[site]
	j.recall("host " + e.Host + " is about to go (" + e.By + "), and there is no room elsewhere")
	if j.fits(site) == nil {
		return true
	}
	switch {
	case !j.elsewhere(site), j.elastic() && !j.survives(onHost(e.Host)):
		j.goWith(e, "there is no room elsewhere", now)
	case j.elastic():
		j.endAgents(site)
	default:
		j.stayAt(site).cramped = true
		j.at(e.Host).note("no host has slots for the ranks of host %s, which is about to go: they move all the same", e.Host)
		return true
	}
	return false
}

// goWith ends the job well, as it can't do without a host that is about to go.
func (j *Job) goWith(e DrainAsked, why string, now time.Time) {
	if j.phase != training && j.phase != restarting {
		return
	}
	j.at(e.Host).note("host %s is about to go (%s), and %s: ranks end after the same step", e.Host, e.By, why)
	j.fare(Cause{Rank: -1, Host: e.Host, Step: j.steps, Kind: control.KindStopped, Detail: "was stopped: host " + e.Host + " is about to go, and " + why}, now)
}

// shutFor is how long after a host was closed an agent may say hello that was started there before.
const shutFor = 3 * time.Second

// elsewhere says whether ranks can be on another host.
func (j *Job) elsewhere(than int) bool {
	for site := range j.Sites {
		if site != than && j.usable(site) {
			return true
		}
	}
	return false
}

// drainedNote is what is said of a host that ranks have left.
const drainedNote = " is drained: none of the job's ranks is left there"

// hasLeft is why a host is gone whose ranks have left it.
const hasLeft = "it has left"

// emptied says that hosts have no ranks any more, and lets agents end whose hosts go.
func (j *Job) emptied(now time.Time) {
	for site := range j.Sites {
		s := j.stays[site]
		if _, gone := j.lost[site]; s == nil || !s.draining || s.told || gone {
			continue
		}
		if j.occupied(site) || !s.leaves && j.fits(site) != nil { // it may be needed, if no other joins
			continue
		}
		s.told = true
		j.at(j.Sites[site]).note("host %s%s", j.Sites[site], drainedNote)
		if s.leaves {
			j.lost[site] = hasLeft
			s.draining, s.leaves, s.lost, s.losses = false, false, now, 0
			j.endAgents(site)
		}
	}
}

// moved says whether all that take the places of ranks that leave are there.
func (j *Job) moved() bool {
	ready := 0
	for _, m := range j.gen.Members {
		if c := j.members[m.ID]; !c.exited && c.failure == nil && !j.leaving(c) {
			ready++
		}
	}
	for _, i := range j.beside() {
		if c := j.slots[i].current; c.registered && !c.exited && !c.released && c.failure == nil && !j.leaving(c) {
			ready++
		}
	}
	return ready >= j.NP
}

// bequeaths is a rank that is to leave and stays for one generation more, because none that stays has the
// job's state yet: those that come get it from this one. "" where it takes none.
func (j *Job) bequeaths() string {
	first := ""
	for _, m := range j.gen.Members {
		c := j.members[m.ID]
		switch {
		case c.exited || c.failure != nil || !c.holds:
		case !j.leaving(c):
			return ""
		case first == "":
			first = c.member
		}
	}
	return first
}

// inherits says whether a report shows that all ranks have the job's state, which one that is to leave waits for.
func (j *Job) inherits(r control.Report) bool {
	return !j.held && r.Generation == j.gen.ID && j.drains()
}

// dismiss ends a candidate that has no rank.
func (j *Job) dismiss(c *candidate) {
	c.released = true
	j.slots[c.slot].retired, j.slots[c.slot].startAt = true, time.Time{}
	if c.alive() {
		j.do(Signal{c.member, syscall.SIGTERM})
	}
}

// recall has ranks stay on hosts that they were to leave: who was to take their places
// can't.
func (j *Job) recall(why string) {
	for site := range j.Sites {
		if s := j.stays[site]; s != nil && s.draining && !s.leaves && !s.told {
			j.stay(site, why)
		}
	}
	j.spareSlow()
}

// staysNote and notDrained stand around a host that ranks can't leave, before why.
const (
	staysNote  = "ranks stay on "
	notDrained = ", which is not drained: "
)

// stay has ranks stay on a host that they were to leave.
func (j *Job) stay(site int, why string) {
	j.stayAt(site).draining = false
	j.at(j.Sites[site]).note("%s%s%s%s", staysNote, j.Sites[site], notDrained, why)
}
