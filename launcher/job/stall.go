package job

import (
	"fmt"
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/words"
)

// stallSaves is control.StallWorks for a rank that writes a file.
const stallSaves = 60

// dumpFor is how long a hung rank has to write down where it is, after SIGQUIT.
const dumpFor = time.Second

// Stalls is what ranks were heard of, to tell which of them hangs. It is used by one
// goroutine, and knows no clock.
type Stalls struct {
	limit time.Duration // without a sign of life; 0: nobody ever hangs
	heard map[string]heartbeat
	gen   uint64    // that was looked at last
	steps int       // done at that look
	held  bool      // Job.held at that look
	moved time.Time // when the job was last seen to make progress; nobody has kept it waiting for longer
	woke  time.Time // when a paused rank last came back; those that paused with it get time to follow
}

// heartbeat is a rank's last sign of life.
type heartbeat struct {
	at      time.Time
	pulse   control.Pulse
	assumed bool // nothing was heard of the rank since its generation has begun
	overdue bool // the rank has been silent for too long since then
}

// NewStalls takes ranks for hung that are silent for longer than limit; 0 for none.
func NewStalls(limit time.Duration) *Stalls {
	return &Stalls{limit: limit, heard: map[string]heartbeat{}}
}

// Every is how often to look.
func (s *Stalls) Every() time.Duration {
	return control.PulseEvery(s.limit) / 2
}

// Hear takes in a sign of life. A rank that was paused counts that time too: it has done nothing for
// longer than since it was heard last, and what it had done for so long by then.
func (s *Stalls) Hear(p control.Pulse, now time.Time) {
	h, known := s.heard[p.Member]
	if h.overdue {
		s.woke, s.moved = now, now
	}
	if known && !h.assumed {
		p.ForMS = min(p.ForMS, h.pulse.ForMS+float64(now.Sub(h.at))/float64(time.Millisecond))
	}
	s.heard[p.Member] = heartbeat{at: now, pulse: p}
}

// where is what a rank is at that keeps others waiting.
var where = map[control.Doing]string{control.Works: "is in its own code", control.Saves: "writes a file"}

// Find says which ranks hang. A rank does where others have to wait for it: either it gives
// no sign of life and some rank that does is held up, or others that were as far have long
// waited while it was about its own: a newcomer may meet all of them in the midst of that.
// Where nobody is held up, or all are, nobody hangs. Find also passes on which shards the ranks hold,
// because heartbeats are not replicated.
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
	fixed, works := j.fixed(), control.StallWorks*s.limit
	if fixed {
		works = stallFixed * s.limit
	}
	heldUp, waited := false, time.Duration(0) // and for how long the most patient one has
	for _, m := range j.gen.Members {
		c := j.members[m.ID]
		if c.exited || c.failure != nil || c.stalled != "" {
			return nil // the next generation is on its way
		}
		h, known := s.heard[m.ID]
		if !known || h.at.Before(j.since) && !h.assumed { // generations that fail for a silent rank don't extend its time
			h = heartbeat{at: j.since, pulse: control.Pulse{Doing: control.Waits}, assumed: true}
			s.heard[m.ID] = h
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
	var quietOnes []string // the silent ranks, and those that are about to be
	var busy, late hanging
	for _, m := range j.gen.Members {
		h := s.heard[m.ID]
		quiet := now.Sub(h.at)
		kept := min(h.pulse.For()+quiet, waited)
		if quiet >= s.limit/2 {
			quietOnes = append(quietOnes, m.ID)
		}
		switch {
		case quiet >= s.named():
			h.overdue = true
			s.heard[m.ID] = h
			silent = append(silent, hanging{Stalled{m.ID, silentFor(quiet), true, false}, quiet})
		case h.pulse.Doing == control.Works && kept >= works, h.pulse.Doing == control.Saves && kept >= stallSaves*s.limit:
			if kept > busy.since {
				busy = hanging{Stalled{m.ID, keeps("kept", kept, h.pulse.Doing), false, false}, kept}
			}
		case h.pulse.Doing == control.Works && kept >= s.named() && kept > late.since && !j.members[m.ID].late:
			late = hanging{Stalled{m.ID, keeps("keeps", kept, h.pulse.Doing), false, true}, kept}
		}
	}
	switch {
	case slices.ContainsFunc(silent, func(h hanging) bool { return j.onPausedHost(j.members[h.member]) }):
		s.woke = now // the job decides about the host as a whole
	case heldUp && len(silent) > 0:
		if only := j.onlyCopy(among(quietOnes...)); only || now.Sub(s.woke) >= s.named() {
			return s.judge(j, only, silent...)
		}
	case busy.since > 0: // one at a time: who waits for it may be why others are late
		return s.judge(j, j.onlyCopy(among(busy.member)), busy)
	case late.since > 0:
		return []Event{late.Stalled}
	}
	return nil
}

// named is the silence after which a rank is named, so that this happens within the limit.
func (s *Stalls) named() time.Duration { return s.limit * 8 / 10 }

// progress notices that a step was done. Heartbeats from before it describe a wait that is over.
func (s *Stalls) progress(j *Job, now time.Time) {
	if s.gen > 0 && (j.steps > s.steps || j.held && !s.held) {
		s.moved = now
		for member, h := range s.heard {
			if h.overdue { // it took part in that step, so it is back
				s.heard[member] = heartbeat{at: now, pulse: control.Pulse{Doing: control.Waits}, assumed: true}
			}
		}
	}
	s.steps, s.held = j.steps, j.held
}

// holdings returns the shards that heartbeats have named and that the job doesn't know yet.
func (s *Stalls) holdings(j *Job) (news []Event) {
	for _, c := range j.candidates() {
		if h, heard := s.heard[c.member]; heard && !h.assumed && !slices.Equal(h.pulse.Held(), c.shards) {
			news = append(news, Holds{c.member, h.pulse.Held()})
		}
	}
	return news
}

// judge returns the events for ranks that hang. If they hold the only copy of some state, they are
// waited for much longer first.
func (s *Stalls) judge(j *Job, onlyCopy bool, ranks ...hanging) (all []Event) {
	within := control.StallOnlyCopy * s.limit
	for _, h := range ranks {
		switch {
		case !onlyCopy || h.since >= within:
			all = append(all, h.Stalled)
		case !j.announced(j.members[h.member]):
			all = append(all, Awaited{h.member, h.why, within})
		}
	}
	return all
}

// lingering finds ranks that the job has released, and that neither end nor give a sign of life. The others
// may wait for one in their last common step. Else it has longer, because it may finish a checkpoint in silence.
func (s *Stalls) lingering(j *Job, now time.Time) (all []Event) {
	for _, c := range j.candidates() {
		if !c.departs() || c.stalled != "" {
			continue
		}
		limit := stallSaves * s.limit
		for _, m := range j.gen.Members {
			if p := s.heard[m.ID].pulse; p.Generation > 0 && p.Generation <= c.generation && p.Doing == control.Waits && p.For() >= s.limit/2 {
				limit = s.limit
			}
		}
		if h, known := s.heard[c.member]; !known {
			s.heard[c.member] = heartbeat{at: now, assumed: true}
		} else if quiet := now.Sub(h.at); quiet >= limit {
			all = append(all, s.judge(j, j.onlyCopy(among(c.member)), hanging{Stalled{c.member, silentFor(quiet), true, false}, quiet})...)
		}
	}
	return all
}

// departs says whether a candidate was a rank, is released, and has not ended yet.
func (c *candidate) departs() bool { return c != nil && c.released && !c.exited && c.generation > 0 }

func silentFor(d time.Duration) string {
	return fmt.Sprintf("gave no sign of life for %v (is it stopped?)", round(d))
}

// Explain says of a rank that could not connect for whom it has waited: one that has not been heard in
// this generation, because it is busy or paused. Find decides how long that may last.
func (s *Stalls) Explain(e Event, j *Job, _ time.Time) Event {
	stranded, is := e.(Stranded)
	if !is || stranded.Stranded.Generation != j.gen.ID {
		return e
	}
	for _, m := range j.gen.Members {
		h, heard := s.heard[m.ID]
		if heard && h.pulse.Generation < j.gen.ID && m.ID != stranded.Stranded.Member {
			stranded.late = m.ID
		}
	}
	return stranded
}

// keeps says of a rank what it does to others.
func keeps(verb string, since time.Duration, doing control.Doing) string {
	return fmt.Sprintf("%s others waiting for %v (it %s)", verb, round(since), where[doing])
}

// hanging is a rank that hangs, and for how long.
type hanging struct {
	Stalled
	since time.Duration
}

// forget leaves out who is in the newest generation no more, unless it has yet to end.
func (s *Stalls) forget(j *Job) {
	if s.gen == j.gen.ID {
		return
	}
	s.gen = j.gen.ID
	maps.DeleteFunc(s.heard, func(member string, _ heartbeat) bool {
		return !j.members[member].departs() && !slices.ContainsFunc(j.gen.Members, func(m rendezvous.Member) bool { return m.ID == member })
	})
}

// round keeps what people want to know of how long something hung.
func round(d time.Duration) time.Duration {
	if d > 10*time.Second {
		return d.Round(time.Second)
	}
	return d.Round(10 * time.Millisecond)
}

// stall ends a rank that hangs, so that another takes its place. One that lives says before
// where it is. Long before that, all say so without being ended: what it waits for itself may be
// another's fault.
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
		if !c.late {
			c.late = true
			j.about(c).warn("rank %d (host %s, pid %d) %s: all ranks write down where they are%s", c.rank, c.host, c.pid, e.why, j.Stacks)
			j.do(Command{control.Command{Stacks: true, Why: e.why}})
		}
		return
	}
	c.stalled, c.silent, c.stalledIn, c.killAt = e.why, e.silent, c.generation, now
	j.outage.begin(j.gen.ID, now)
	if !e.silent {
		cause, _ := causeOf(c, j.steps)
		j.about(c).warn("%s: where it is follows, then it is ended", words.Line(cause.String()))
		c.killAt = now.Add(dumpFor)
		j.do(Signal{c.member, syscall.SIGQUIT})
	}
}

// killDue kills candidates whose time to end by themselves is over: those that hang, and those
// that a finished job has no use for.
func (j *Job) killDue(due func(time.Time) bool) {
	for _, c := range j.candidates() {
		if !c.exited && due(c.killAt) {
			c.killAt = time.Time{}
			j.do(Signal{c.member, syscall.SIGKILL})
		}
	}
}
