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

// errEnding is the error for a change to a job that is already ending.
var errEnding = errors.New("the job is about to end")

// Unused is the error for draining a host that the job doesn't use.
type Unused string

// Error returns the message, which lists the hosts that the job uses.
func (u Unused) Error() string { return string(u) }

// drains reports whether any ranks must move, because their host is draining or they were evicted.
func (j *Job) drains() bool {
	for site, s := range j.hostRecords {
		if _, gone := j.lost[site]; s.draining && !gone {
			return true
		}
	}
	return j.evicts()
}

// hostGoes reports whether a draining host is about to shut down.
func (j *Job) hostGoes() bool {
	for site, s := range j.hostRecords {
		if _, gone := j.lost[site]; s.draining && s.leaves && !gone {
			return true
		}
	}
	return false
}

// MayReturn reports whether host is drained or draining, so that the drain can be undone.
func (j *Job) MayReturn(host string) bool {
	site := slices.Index(j.Sites, host)
	return site >= 0 && j.hostAt(site).draining
}

// MayDrain returns an error if the job's ranks can't be moved off host. done reports whether they have already
// left.
func (j *Job) MayDrain(host string) (done bool, err error) {
	site := slices.Index(j.Sites, host)
	if _, gone := j.lost[site]; site < 0 || gone {
		return false, Unused("it uses " + j.shortText())
	}
	switch {
	case j.phase != training:
		return false, errEnding
	case j.gen.ID == 0:
		return false, fmt.Errorf("its ranks have not begun to train, or never call worker.Run: only a job that is training can be drained")
	case j.fixed():
		return false, errFixed
	case j.keeps:
		return false, errKept
	}
	s := j.hostAt(site)
	if err := j.fits(site); err != nil && !j.Joins { // with Joins, more hosts may join
		return false, err
	}
	return s.emptied, nil
}

// fits checks that the job's ranks fit on the other hosts if the host with the given index is drained. It returns
// an error if there would be too few slots.
func (j *Job) fits(site int) error {
	s := j.hostAt(site)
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
	return fmt.Errorf("no room for %s without host %s: that leaves %s: add a host, or restart the job: %s",
		words.Plural(need, "rank"), j.Sites[site], left, remedy)
}

// Timeouts for draining a host whose ranks don't fit on the other hosts. The job waits up to roomWithin for new
// hosts to join. Each time one joins, the deadline is extended to at least roomNext from then.
const (
	roomWithin = 6 * time.Second
	roomNext   = 3 * time.Second
)

// await gives the ranks of draining hosts more time to find free slots elsewhere: it extends their deadline to at
// least the duration roomNext from now. It is called when a new host has just joined, since more may follow.
func (j *Job) await(now time.Time) {
	for site, s := range j.hostRecords {
		if next := now.Add(roomNext); s.draining && !s.roomBy.IsZero() && s.roomBy.Before(next) && j.fits(site) != nil {
			s.roomBy = next
		}
	}
}

// onNoRoom handles a draining host whose ranks have timed out waiting for free slots on other hosts. It cancels the
// drain, unless the host is shutting down.
func (j *Job) onNoRoom(site int, now time.Time) {
	s := j.hostAt(site)
	s.roomBy = time.Time{}
	err := j.fits(site)
	if _, gone := j.lost[site]; gone || !s.draining || s.emptied || err == nil {
		return
	}
	if s.leaves {
		j.overcommit(site, DrainAsked{By: "its agent was asked to stop"}, now)
	} else {
		j.stay(site, err.Error())
	}
	j.adapt(now)
}

// expects reports whether the drain of a host is waiting for new hosts to join, because the existing ones have too
// few free slots for its ranks.
func (j *Job) expects() bool {
	for site, s := range j.hostRecords {
		if _, gone := j.lost[site]; !gone && s.draining && !s.roomBy.IsZero() {
			return true
		}
	}
	return false
}

// drain moves ranks off a host at a step boundary, or undoes a drain. If the host is about to shut down and there
// is no room elsewhere, the job saves a checkpoint and ends.
func (j *Job) drain(e DrainAsked, now time.Time) {
	if e.Last {
		j.stopWithHost(e, "no other host has a coordinator replica", now)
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
	host, s := j.Sites[site], j.hostAt(site)
	if e.Undo {
		if s.draining && !s.leaves {
			s.draining, s.emptied = false, false
			j.at(host).note("gorun drain --undo (%s): host %s may be used again", e.By, host)
		}
		return
	}
	_, err := j.MayDrain(host)
	switch {
	case s.draining && (s.leaves || !e.Leaves):
		return
	case err != nil && !e.Leaves:
		return // the request was rejected, or is about to be
	case err != nil && j.gen.ID == 0:
		j.endAgents(site) // treat the host as lost
		return
	case errors.Is(err, errSameRanks) && j.occupied(site):
		e.Host = host
		j.stopWithHost(e, "the program needs a fixed set of ranks", now)
		return
	case err != nil && !j.overcommit(site, e, now):
		return
	}
	s.draining, s.closed, s.leaves, s.emptied, s.roomBy = true, e.Closed, e.Leaves, false, time.Time{}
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
	j.at(host).note("draining host %s (%s): its %s %s to other hosts, or the job shrinks", host, e.By, words.Plural(n, "rank"), move)
	for i := range j.slots { // dismiss candidates without a rank immediately
		if c := j.slots[i].current; c != nil && j.leaving(c) && !j.ranked(c) {
			j.dismiss(c)
		}
	}
}

// overcommit handles a host that is shutting down when the other hosts lack slots for its ranks. It reports whether
// the ranks move anyway. A fixed-size job moves them and oversubscribes the other hosts. An elastic job instead
// treats the host as lost, and continues with the training state that the other ranks hold.
func (j *Job) overcommit(site int, e DrainAsked, now time.Time) bool {
	e.Host = j.Sites[site]
	j.cancelDrains("host " + e.Host + " is about to shut down (" + e.By + "), and there is no room elsewhere")
	if j.fits(site) == nil {
		return true
	}
	switch {
	case !j.elsewhere(site), j.elastic() && !j.survives(onHost(e.Host)):
		j.stopWithHost(e, "there is no room elsewhere", now)
	case j.elastic():
		j.endAgents(site)
	default:
		j.hostAt(site).overcommitted = true
		j.at(e.Host).note("no host has slots for the ranks of host %s, which is about to shut down: moving them anyway", e.Host)
		return true
	}
	return false
}

// stopWithHost stops the job gracefully, because it can't continue without a host that is shutting down.
func (j *Job) stopWithHost(e DrainAsked, why string, now time.Time) {
	if j.phase != training && j.phase != restarting {
		return
	}
	j.at(e.Host).note("host %s is about to shut down (%s), and %s: ranks stop after the same step", e.Host, e.By, why)
	j.stopResumable(Cause{
		Rank: -1, Host: e.Host, Step: j.steps, Kind: control.KindStopped,
		Detail: "was stopped: host " + e.Host + " is about to shut down, and " + why,
	}, now)
}

// shutFor is how long the job rejects new job agents from a host that was drained while the job had no ranks on it.
// An agent that registers within this time was launched before the drain, and must not bring the host into the job.
const shutFor = 3 * time.Second

// elsewhere reports whether there is a host on which ranks may be started, other than the host with the given
// index. An index of -1 excludes no host.
func (j *Job) elsewhere(than int) bool {
	for site := range j.Sites {
		if site != than && j.usable(site) {
			return true
		}
	}
	return false
}

// drainedNote follows a host's name in the message that it is drained.
const drainedNote = " is drained: none of the job's ranks is left there"

// hasLeft is the reason recorded for a host that shut down after being drained.
const hasLeft = "it has left"

// emptied logs the hosts that have finished draining, and dismisses the agents of those that are shutting down.
func (j *Job) emptied(now time.Time) {
	for site := range j.Sites {
		s := j.hostRecords[site]
		if _, gone := j.lost[site]; s == nil || !s.draining || s.emptied || gone {
			continue
		}
		if j.occupied(site) || !s.leaves && j.fits(site) != nil { // the host may still be needed if no other joins
			continue
		}
		s.emptied = true
		j.at(j.Sites[site]).note("host %s%s", j.Sites[site], drainedNote)
		if s.leaves {
			j.lost[site] = hasLeft
			s.draining, s.leaves, s.lost, s.losses = false, false, now, 0
			j.endAgents(site)
		}
	}
}

// moved reports whether enough replacement processes have registered to take over from all ranks that are being
// drained or evicted.
func (j *Job) moved() bool {
	ready := 0
	for _, m := range j.gen.Members {
		if c := j.members[m.ID]; !c.exited && c.failure == nil && !j.leaving(c) {
			ready++
		}
	}
	for _, i := range j.unrankedSlots() {
		if c := j.slots[i].current; c.registered && !c.exited && !c.released && c.failure == nil && !j.leaving(c) {
			ready++
		}
	}
	return ready >= j.NP
}

// stateDonor returns the member ID of a departing (drained or evicted) rank that must hand its training state to
// the new ranks, because no rank that stays has the state yet. The donor remains a member for one more generation.
// stateDonor returns "" if no donor is needed.
func (j *Job) stateDonor() string {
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

// inherits reports whether step report r proves that replacement ranks have received the training state, so that
// the drained or evicted ranks may exit. The first report since the last membership change proves that, because
// every rank needs the state to complete a step.
func (j *Job) inherits(r control.Report) bool {
	return !j.held && r.Generation == j.gen.ID && j.drains()
}

// dismiss sends SIGTERM to a worker process that has no rank, such as a spare, and ensures that it is not replaced.
func (j *Job) dismiss(c *candidate) {
	c.released = true
	j.slots[c.slot].retired, j.slots[c.slot].startAt = true, time.Time{}
	if c.alive() {
		j.do(Signal{c.member, syscall.SIGTERM})
	}
}

// cancelDrains cancels pending drains and evictions, because the replacement ranks are unavailable. Hosts that are
// shutting down keep draining.
func (j *Job) cancelDrains(why string) {
	for site := range j.Sites {
		if s := j.hostRecords[site]; s != nil && s.draining && !s.leaves && !s.emptied {
			j.stay(site, why)
		}
	}
	j.cancelEvictions()
}

// Parts of the message that a drain was canceled, which is staysNote + host + notDrained + reason.
const (
	staysNote  = "ranks stay on "
	notDrained = ", which is not drained: "
)

// stay cancels the drain of one host.
func (j *Job) stay(site int, why string) {
	j.hostAt(site).draining = false
	j.at(j.Sites[site]).note("%s%s%s%s", staysNote, j.Sites[site], notDrained, why)
}
