package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Story returns the event log entries for an event that the job has just handled, given the resulting actions. The
// caller fills in their timestamps and the job's name.
func (j *Job) Story(e Event, acts []Act) (entries []control.Event) {
	if _, report := e.(Reported); report && len(acts) == 0 {
		return nil // there are thousands per second
	}
	add := func(kind string, change func(e *control.Event)) {
		next := control.Event{Event: kind, Generation: j.gen.ID, Size: len(j.gen.Members), Step: j.steps, Rank: -1}
		change(&next)
		entries = append(entries, next)
	}
	rank := func(kind, member, detail string) {
		c := j.members[member]
		add(kind, func(e *control.Event) { e.Rank, e.Host, e.Detail = c.rank, c.host, detail })
	}
	host := func(kind, host, detail string) {
		add(kind, func(e *control.Event) { e.Host, e.Detail = host, detail })
	}
	switch e := e.(type) {
	case Drained:
		if kind, detail := j.deathOf(e.Member); kind != "" {
			rank(kind, e.Member, detail)
		}
	case Stalled:
		if note := noteOf(acts, "rank "); e.early && note != "" {
			rank(control.EventSlow, e.member, note)
		}
		ends := syscall.SIGQUIT // SIGQUIT dumps its stacks
		if e.silent {
			ends = syscall.SIGKILL
		}
		if c := j.members[e.member]; c != nil && slices.Contains(acts, Act(Signal{e.member, ends})) {
			cause, _ := causeOf(c, j.steps)
			rank(control.EventStalled, e.member, words.Line(cause.String())+": killing it")
		}
	case HostLost:
		if site := j.siteOf(e.Host); site >= 0 && slices.Contains(acts, Act(EndAgent{j.Sites[site]})) && j.lost[site] != hasLeft {
			name := j.Sites[site]
			host(control.EventHostLost, name, cmp.Or(noteAfter(acts, "host "+name+" was lost: "), words.Line(e.Why)))
		}
	case Saved:
		switch saved := e.Saved; {
		case saved.Error != "":
			add(control.EventSaveFailed, func(s *control.Event) { s.Step, s.Detail = saved.Step, words.Line(saved.Error) })
		case saved.Resumed:
			add(control.EventResumed, func(s *control.Event) { s.Step, s.Detail = saved.Step, "resumed from "+words.Line(saved.Path) })
		case saved.Pending == "":
			add(control.EventSaved, func(s *control.Event) {
				s.Step, s.Seconds, s.Detail = saved.Step, saved.Seconds, words.Line(saved.Path)
			})
		}
	case ResizeAsked:
		if asked := noteAfter(acts, "gorun resize "); asked != "" {
			add(control.EventResize, func(e *control.Event) { e.Detail = asked })
		}
	case Slowed:
		if note := noteOf(acts, "rank "); note != "" {
			rank(control.EventSlow, e.Member, note)
		}
	case StopAsked:
		if len(acts) > 0 { // no actions means that it was a retry
			add(control.EventStop, func(s *control.Event) { s.Detail = e.asked() })
		}
	case HostUp:
		if note := noteOf(acts, "host "+e.host+" "); note != "" {
			host(control.EventHostJoined, e.host, note)
		}
	case DrainAsked:
		for _, name := range j.Sites {
			if note := noteOf(acts, "draining host "+name+" "); note != "" {
				host(control.EventDrain, name, note)
			}
		}
	}
	_, reported := e.(HostLost)
	for _, a := range acts {
		switch a := a.(type) {
		case Note:
			if why, lost := strings.CutPrefix(a.Line, "host "+a.Host+" was lost"); lost && !reported { // for a broken link or a long silence
				_, why, _ = strings.Cut(why, ": ")
				host(control.EventHostLost, a.Host, why)
			}
			if strings.Contains(a.Line, awaitedNote) || strings.Contains(a.Line, waitingNote) {
				add(control.EventSlow, func(e *control.Event) { e.Rank, e.Host, e.Detail = a.Rank, a.Host, a.Line })
			}
			if name, drained := strings.CutSuffix(a.Line, drainedNote); drained {
				host(control.EventDrained, strings.TrimPrefix(name, "host "), a.Line)
			}
			if name, _, stays := strings.Cut(a.Line, notDrained); stays {
				host(control.EventStays, strings.TrimPrefix(name, staysNote), a.Line)
			}
		case Resumed:
			add(control.EventTraining, func(e *control.Event) {
				e.Step, e.Seconds = a.step, a.after.Seconds()
				e.Detail = fmt.Sprintf("training again after %s, step %d", words.Moment(e.Seconds), a.step)
			})
		case Commit:
			kind := control.EventGeneration
			if a.Next.Done {
				kind = control.EventFinished
			}
			add(kind, func(e *control.Event) { e.Generation, e.Size, e.Detail = a.Next.ID, len(a.Next.Members), a.Next.Why })
		}
	}
	return entries
}

// deathOf returns the event kind and detail for a process that has exited and whose output has been read. kind is
// "" if the exit is not worth logging.
func (j *Job) deathOf(member string) (kind, detail string) {
	c := j.members[member]
	if c == nil || c.remedy == "" && (j.cause == nil || j.cause.member != member) {
		return "", ""
	}
	cause, _ := causeOf(c, j.steps)
	if c.remedy != "" {
		return control.EventRankLost, words.Line(cause.String()) + ": " + c.remedy
	}
	kind = control.EventRankLost
	if c.failure != nil && deterministic(*c.failure) {
		kind = control.EventFailed // it reported the failure itself, so it was not lost
	}
	cause.Times = j.cause.Times
	return kind, words.Line(cause.String()) + ": the job ends"
}

// noteOf returns the text of the first Note action in acts that starts with the given prefix, or "" if there is
// none.
func noteOf(acts []Act, begins string) string {
	for _, a := range acts {
		if n, ok := a.(Note); ok && strings.HasPrefix(n.Line, begins) {
			return n.Line
		}
	}
	return ""
}

// noteAfter is like noteOf, but removes the prefix from the result.
func noteAfter(acts []Act, begins string) string {
	return strings.TrimPrefix(noteOf(acts, begins), begins)
}
