package job

import (
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// stallSaves limits how long a rank may keep its peers waiting while it writes a file, as a multiple of the
// heartbeat timeout. The limit for other work is control.StallWorks.
const stallSaves = 60

// stallScript is how long a rank of a PyTorch script may keep its peers waiting before the first warning, as a
// multiple of the heartbeat timeout. After maxDoublings, that delay exceeds stallFixed.
const stallScript, maxDoublings = 6, 6

// stopNoticed is how long an agent may take to report that a signal has stopped a rank.
const stopNoticed = time.Second

// dumpFor is how long a hung rank has to dump its stacks before it is killed.
const dumpFor = time.Second

// Stalls detects hung ranks from their heartbeats. It reads no clock and is not safe for concurrent use.
type Stalls struct {
	limit      time.Duration // heartbeat timeout; 0 disables detection
	heartbeats map[string]heartbeat
	gen        uint64    // generation at the last check
	steps      int       // step count at the last check
	held       bool      // Job.held at the last check
	moved      time.Time // when the job last made progress; no wait counts as longer than this
	woke       time.Time // when a paused rank last resumed; ranks that paused with it get time to follow
}

// heartbeat is a rank's last heartbeat.
type heartbeat struct {
	at      time.Time
	pulse   control.Pulse
	assumed bool // a placeholder: no heartbeat has arrived since the generation began
	overdue bool // the next heartbeat is overdue
}

// NewStalls returns a detector of hung ranks with the given heartbeat timeout. A timeout of 0 disables detection.
func NewStalls(limit time.Duration) *Stalls {
	return &Stalls{limit: limit, heartbeats: map[string]heartbeat{}}
}

// Every returns the interval at which to call Find.
func (s *Stalls) Every() time.Duration {
	return control.PulseEvery(s.limit) / 2
}

// Hear records a rank's heartbeat. A heartbeat says how long the rank has been in its current activity. That
// duration includes any time for which the whole job was paused, which must not count as a hang. Hear therefore
// caps its growth since the previous heartbeat at the time elapsed on the job's clock, which stops during a pause.
func (s *Stalls) Hear(p control.Pulse, now time.Time) {
	h, known := s.heartbeats[p.Member]
	if h.overdue {
		s.woke, s.moved = now, now
	}
	if known && !h.assumed {
		p.ForMS = min(p.ForMS, h.pulse.ForMS+float64(now.Sub(h.at))/float64(time.Millisecond))
	}
	s.heartbeats[p.Member] = heartbeat{at: now, pulse: p}
}

// where describes the activity of a rank that keeps its peers waiting.
var where = map[control.Doing]string{control.Works: "is in its own code", control.Saves: "is writing a file"}

// Find returns events for hung ranks. A rank only counts as hung if other ranks must wait for it, in one of two
// ways:
//   - Its heartbeats have stopped, and a responsive rank is blocked.
//   - It is busy with local work, and ranks that hold training state have been blocked for a long time.
//
// The wait of a newly joined rank doesn't count, because it may join while all other ranks are busy. If no rank is
// blocked, or all are, none is hung.
//
// Find also returns an event when a rank's heartbeat shows a change in the shards that it holds. The job can only
// learn of the change that way, because events are replicated and heartbeats are not.
func (s *Stalls) Find(j *Job, now time.Time) []Event {
	s.progress(j, now)
	s.forget(j)
	if news := s.holdings(j); len(news) > 0 {
		return news
	}
	if s.limit > 0 && j.saving() {
		return s.holdUpSave(j, now)
	}
	if s.limit <= 0 || j.phase != training || j.gen.ID == 0 {
		return nil
	}
	fixed := j.fixed() || j.keeps
	heldUp, waited := false, time.Duration(0) // whether any rank is blocked, and the longest wait
	for _, m := range j.gen.Members {
		c := j.members[m.ID]
		if c.exited || c.failure != nil || c.stalled != "" {
			return nil // a new generation is already pending
		}
		h, known := s.heartbeats[m.ID]
		if !known || h.at.Before(j.since) && !h.assumed { // failed generations don't extend the timeout of a stalled rank
			h = heartbeat{at: j.since, pulse: control.Pulse{Doing: control.Waits}, assumed: true}
			s.heartbeats[m.ID] = h
		}
		if quiet := now.Sub(h.at); quiet < s.limit/2 {
			held := h.pulse.For() + quiet
			heldUp = heldUp || held >= s.limit/2
			if c.holds && h.pulse.Doing == control.Waits && !(fixed && c.finished == j.gen.ID) {
				waited = max(waited, held)
			}
		}
	}
	if left := s.lingering(j, now); len(left) > 0 {
		return left
	}
	waited = min(waited, now.Sub(s.moved))
	var silent []hanging
	var quietOnes []string // ranks whose heartbeats are overdue, or nearly so
	var busy, late hanging
	for _, m := range j.gen.Members {
		h := s.heartbeats[m.ID]
		quiet := now.Sub(h.at)
		kept := min(h.pulse.For()+quiet, waited)
		warn, works := s.patience(j, j.members[m.ID], fixed)
		if quiet >= s.limit/2 {
			quietOnes = append(quietOnes, m.ID)
		}
		switch {
		case quiet >= s.reportAfter():
			h.overdue = true
			s.heartbeats[m.ID] = h
			silent = append(silent, hanging{Stalled{m.ID, silentFor(quiet), true, false}, min(quiet, now.Sub(j.returned))})
		case h.pulse.Doing == control.Works && kept >= works, h.pulse.Doing == control.Saves && kept >= stallSaves*s.limit:
			if kept > busy.since {
				busy = hanging{Stalled{m.ID, keeps("kept", kept, h.pulse.Doing), false, false}, kept}
			}
		case h.pulse.Doing == control.Works && kept >= warn && kept > late.since:
			late = hanging{Stalled{m.ID, keeps("keeps", kept, h.pulse.Doing), false, true}, kept}
		}
	}
	switch {
	case slices.ContainsFunc(silent, func(h hanging) bool { return j.onSilentHost(j.members[h.member]) }):
		s.woke, s.moved = now, now // the job decides about the host as a whole
	case heldUp && len(silent) > 0:
		if cost := j.costOfRanks(quietOnes...); cost == losesWork || now.Sub(s.woke) >= s.reportAfter() {
			return s.judge(j, cost, silent...)
		}
	case busy.since > 0: // one at a time, because other ranks may be late only because of this one
		return s.judge(j, j.costOfRanks(busy.member), busy)
	case late.since > 0:
		return []Event{late.Stalled}
	}
	return nil
}

// patience returns how long the busy rank c may keep its peers waiting before a warning, and before it is killed.
// fixed selects the long limit, stallFixed.
func (s *Stalls) patience(j *Job, c *candidate, fixed bool) (warn, kill time.Duration) {
	warn, kill = s.reportAfter(), control.StallWorks*s.limit
	if fixed {
		kill = stallFixed * s.limit
	}
	switch {
	case j.keeps:
		// The delay doubles, so that a long evaluation is not reported every time, but a later hang still is.
		warn = stallScript * s.limit << min(c.warnings, maxDoublings)
		if c.replaces && c.step == 0 { // it runs the script's setup
			warn, kill = max(warn, j.StartTimeout<<min(c.warnings, maxDoublings)), max(kill, j.StartTimeout)
		}
	case c.warnings > 0:
		warn = kill
	}
	return warn, kill
}

// reportAfter returns how long a rank may go without a heartbeat before it is reported as hung. It is shorter than
// the heartbeat timeout, so that the report arrives before the timeout has passed.
func (s *Stalls) reportAfter() time.Duration { return s.limit * 8 / 10 }

// progress restarts the timers that measure how long ranks have been blocked, if the job has completed a step since
// the last call. Heartbeats from before that step describe waits that have ended.
func (s *Stalls) progress(j *Job, now time.Time) {
	if s.gen > 0 && (j.steps > s.steps || j.held && !s.held) {
		s.moved = now
		for member, h := range s.heartbeats {
			if h.overdue { // it took part in that step, so it is back
				s.heartbeats[member] = heartbeat{at: now, pulse: control.Pulse{Doing: control.Waits}, assumed: true}
			}
		}
	}
	s.steps, s.held = j.steps, j.held
}

// holdings returns a Holds event for each rank whose shards of the training state, according to its last heartbeat,
// differ from those that the job has recorded.
func (s *Stalls) holdings(j *Job) (news []Event) {
	for _, c := range j.candidates() {
		if h, heard := s.heartbeats[c.member]; heard && !h.assumed && !slices.Equal(h.pulse.Held(), c.shards) {
			news = append(news, Holds{c.member, h.pulse.Held()})
		}
	}
	return news
}

// judge returns a Stalled event for each hung rank whose limit has passed, given the cost of killing the ranks. For
// the others it returns Awaited events, which announce the wait.
func (s *Stalls) judge(j *Job, cost lossCost, ranks ...hanging) (all []Event) {
	rules := Rules{Stall: s.limit, HostTimeout: j.HostTimeout}
	for _, h := range ranks {
		c, kind := j.members[h.member], stoppedRank
		if h.silent && c.frozen.pid == 0 {
			kind = silentRank
		}
		switch within, _ := rules.silenceLimit(kind, cost); {
		case h.since >= within, !h.silent && cost != losesWork: // a hang in the program's code is not silence
			all = append(all, h.Stalled)
		case !j.announced(c) && (cost == losesWork || h.since >= s.limit+stopNoticed):
			all = append(all, Awaited{Member: h.member, Why: h.why, Within: within, Replicated: cost != losesWork})
		}
	}
	return all
}

// lingering returns events for ranks that were removed from the job but neither exit nor send heartbeats. The
// normal heartbeat timeout applies if other ranks are still waiting for such a rank to finish its last step.
// Otherwise the timeout is longer, because the rank may be finishing a checkpoint.
func (s *Stalls) lingering(j *Job, now time.Time) (all []Event) {
	for _, c := range j.candidates() {
		if !c.departs() || c.stalled != "" {
			continue
		}
		limit := stallSaves * s.limit
		for _, m := range j.gen.Members {
			if p := s.heartbeats[m.ID].pulse; p.Generation > 0 && p.Generation <= c.generation && p.Doing == control.Waits && p.For() >= s.limit/2 {
				limit = s.limit
			}
		}
		if h, known := s.heartbeats[c.member]; !known {
			s.heartbeats[c.member] = heartbeat{at: now, assumed: true}
		} else if quiet := now.Sub(h.at); quiet >= limit {
			all = append(all, s.judge(j, j.costOfRanks(c.member), hanging{Stalled{c.member, silentFor(quiet), true, false}, quiet})...)
		}
	}
	return all
}

// departs reports whether c is a rank that was removed from the job, as by a resize, and has not exited yet.
func (c *candidate) departs() bool { return c != nil && c.released && !c.exited && c.generation > 0 }

func silentFor(d time.Duration) string {
	return fmt.Sprintf("sent no heartbeat for %v (is it stopped?)", round(d))
}

// Explain annotates a Stranded event, which reports that a rank could not connect to its peers, with the peer that
// held it up. That is a rank that has sent no heartbeat in the current generation, because it is busy or paused.
// Find decides when such a peer counts as hung. Other events are returned unchanged.
func (s *Stalls) Explain(e Event, j *Job, _ time.Time) Event {
	stranded, is := e.(Stranded)
	if !is || stranded.Stranded.Generation != j.gen.ID {
		return e
	}
	for _, m := range j.gen.Members {
		h, heard := s.heartbeats[m.ID]
		if heard && h.pulse.Generation < j.gen.ID && m.ID != stranded.Stranded.Member {
			stranded.late = m.ID
		}
	}
	return stranded
}

// keeps returns the message for a rank that keeps its peers waiting, such as "kept others waiting for 30s (it is in
// its own code)". verb is "keeps" or "kept".
func keeps(verb string, since time.Duration, doing control.Doing) string {
	return fmt.Sprintf("%s others waiting for %v (it %s)", verb, round(since), where[doing])
}

// hanging is a hung rank and the duration of its hang.
type hanging struct {
	Stalled
	since time.Duration
}

// forget drops the heartbeats of processes that are not members of the newest generation. It keeps those of ranks
// that were removed from the job, as by a resize, and are still running.
func (s *Stalls) forget(j *Job) {
	if s.gen == j.gen.ID {
		return
	}
	s.gen = j.gen.ID
	ranks := j.gen.Ranks()
	maps.DeleteFunc(s.heartbeats, func(member string, _ heartbeat) bool {
		_, stays := ranks[member]
		return !stays && !j.members[member].departs()
	})
}

// round rounds a duration for display.
func round(d time.Duration) time.Duration {
	if d > 10*time.Second {
		return d.Round(time.Second)
	}
	return d.Round(10 * time.Millisecond)
}

// stall handles a Stalled event by killing the hung rank, so that it is replaced. A rank that still sends
// heartbeats is first made to dump its stacks. If the event is only an early warning, nothing is killed.
func (j *Job) stall(e Stalled, now time.Time) {
	c := j.members[e.member]
	if c.departs() && e.silent && c.stalled == "" {
		c.stalled, c.killAt = e.why, now
		return
	}
	if c == nil || c.exited || c.released || c.stalled != "" || c.generation != j.gen.ID || j.phase != training && !j.saving() {
		return
	}
	if e.early {
		j.warnLate(c, e.why, now)
		return
	}
	c.stalled, c.silent, c.stalledIn, c.killAt = e.why, e.silent, c.generation, now
	j.outage.begin(j.gen.ID, now)
	if !e.silent {
		cause, _ := causeOf(c, j.steps)
		j.about(c).warn("%s: dumping its stacks, then killing it", words.Line(cause.String()))
		c.killAt = now.Add(dumpFor)
		if j.keeps {
			j.do(Command{control.Command{Trace: c.member, Why: e.why}})
		} else {
			j.do(Signal{c.member, syscall.SIGQUIT})
		}
	}
}

// warnLate warns that rank c keeps its peers waiting. In a PyTorch script, c prints its Python stack. Otherwise all
// ranks dump their stacks, once, because c may itself be waiting for another rank.
func (j *Job) warnLate(c *candidate, why string, now time.Time) {
	switch {
	case j.keeps && now.Sub(c.warned) >= j.Stall: // an event may be repeated until it is handled
		j.about(c).warn("rank %d (host %s, pid %d) %s: it prints its Python stack", c.rank, c.host, c.pid, why)
		j.do(Command{control.Command{Trace: c.member, Why: why}})
	case !j.keeps && c.warnings == 0:
		j.about(c).warn("rank %d (host %s, pid %d) %s: all ranks dump their stacks%s", c.rank, c.host, c.pid, why, j.Stacks)
		j.do(Command{control.Command{Stacks: true, Why: why}})
	default:
		return
	}
	c.warnings, c.warned = c.warnings+1, now
}

// killDue sends SIGKILL to the worker processes whose kill time has passed: hung ranks, and processes that a
// finished job doesn't need. due reports whether a time has passed.
func (j *Job) killDue(due func(time.Time) bool) {
	for _, c := range j.candidates() {
		if !c.exited && due(c.killAt) {
			c.killAt = time.Time{}
			j.do(Signal{c.member, syscall.SIGKILL})
		}
	}
}
