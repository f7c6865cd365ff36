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

// livesFor is how long a sign of life counts where nobody is taken for hung.
const livesFor = 5 * time.Second

// dumpFor is how long a hung rank has to write down where it is, after SIGQUIT.
const dumpFor = time.Second

// Stalls is what ranks were heard of, to tell which of them hangs. It is used by one
// goroutine, and knows no clock.
type Stalls struct {
	limit time.Duration // without a sign of life; 0: nobody ever hangs
	heard map[string]heartbeat
	gen   uint64 // that was looked at last
}

// heartbeat is a rank's last sign of life.
type heartbeat struct {
	at      time.Time
	pulse   control.Pulse
	assumed bool // nothing was heard of the rank since its generation has begun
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
	if h, known := s.heard[p.Member]; known && !h.assumed {
		p.ForMS = min(p.ForMS, h.pulse.ForMS+float64(now.Sub(h.at))/float64(time.Millisecond))
	}
	s.heard[p.Member] = heartbeat{at: now, pulse: p}
}

// where is what a rank is at that keeps others waiting.
var where = map[control.Doing]string{control.Works: "is in its own code", control.Saves: "writes a file"}

// Find says which ranks hang. A rank does where others have to wait for it: either it gives
// no sign of life and some rank that does is held up, or others that were as far have long
// waited while it was about its own: a newcomer may meet all of them in the midst of that.
// Where nobody is held up, or all are, nobody hangs.
func (s *Stalls) Find(j *Job, now time.Time) []Event {
	s.forget(j)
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
		if !known || h.at.Before(j.since) {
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
	var silent []hanging
	var busy, late hanging
	for _, m := range j.gen.Members {
		h := s.heard[m.ID]
		quiet := now.Sub(h.at)
		kept := min(h.pulse.For()+quiet, waited)
		switch {
		case quiet >= s.limit*8/10: // it is to be named within the limit
			silent = append(silent, hanging{Stalled{m.ID, silentFor(quiet), true, false}, quiet})
		case h.pulse.Doing == control.Works && kept >= works, h.pulse.Doing == control.Saves && kept >= stallSaves*s.limit:
			if kept > busy.since {
				busy = hanging{Stalled{m.ID, keeps("kept", kept, h.pulse.Doing), false, false}, kept}
			}
		case h.pulse.Doing == control.Works && kept >= s.limit*8/10 && kept > late.since && !j.members[m.ID].late:
			late = hanging{Stalled{m.ID, keeps("keeps", kept, h.pulse.Doing), false, true}, kept}
		}
	}
	switch {
	case heldUp && len(silent) > 0:
		return s.sparing(j, silent)
	case busy.since > 0: // one at a time: who waits for it may be why others are late
		return []Event{busy.Stalled}
	case late.since > 0:
		return []Event{late.Stalled}
	}
	return nil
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
			all = append(all, Stalled{c.member, silentFor(quiet), true, false})
		}
	}
	return all
}

// departs says whether a candidate was a rank, is released, and has not ended yet.
func (c *candidate) departs() bool { return c != nil && c.released && !c.exited && c.generation > 0 }

func silentFor(d time.Duration) string {
	return fmt.Sprintf("gave no sign of life for %v (is it stopped?)", round(d))
}

// Explain says of a rank that could not connect for whom it has waited: one that lives, and
// is still at what it did in an earlier generation.
func (s *Stalls) Explain(e Event, j *Job, now time.Time) Event {
	stranded, is := e.(Stranded)
	if !is || stranded.Stranded.Generation != j.gen.ID {
		return e
	}
	for _, m := range j.gen.Members {
		h, heard := s.heard[m.ID]
		if heard && now.Sub(h.at) < livesFor && h.pulse.Generation < j.gen.ID && m.ID != stranded.Stranded.Member {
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

// sparing leaves out the last rank that has the job's state: without it all that was trained
// since the newest checkpoint is lost. It is waited for as long as if it lived.
func (s *Stalls) sparing(j *Job, silent []hanging) (all []Event) {
	holders := 0
	for _, m := range j.gen.Members {
		if j.members[m.ID].holds {
			holders++
		}
	}
	for _, h := range silent {
		if j.members[h.member].holds {
			if holders == 1 && h.since < control.StallWorks*s.limit {
				continue
			}
			holders--
		}
		all = append(all, h.Stalled)
	}
	return all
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
	if c == nil || c.exited || c.released || c.stalled != "" || c.generation != j.gen.ID || j.phase != training {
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
	c.stalled, c.stalledIn, c.killAt = e.why, c.generation, now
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
