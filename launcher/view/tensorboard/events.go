package tensorboard

import (
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// keptLines is the number of job events of each kind that an eventLog keeps in memory, so that it can write them to
// TensorBoard again.
const keptLines = 64

// An eventLog writes a job's events as text summaries, with one tag per event kind. TensorBoard keeps only one text
// per tag and step, and discards the texts of steps that are rolled back. Each text therefore contains all events
// of its kind at its step, and the events of rolled-back steps move to the step at which the job resumes.
type eventLog []eventGroup

// An eventGroup holds the most recent events of one kind. Their steps never decrease.
type eventGroup struct {
	kind    string
	lines   []line
	changed bool
}

type line struct {
	step int
	t    float64
	text string
}

// add records an event.
func (s *eventLog) add(e control.Event) {
	at := slices.IndexFunc(*s, func(c eventGroup) bool { return c.kind == e.Event })
	if at < 0 {
		at, *s = len(*s), append(*s, eventGroup{kind: e.Event})
	}
	c, l := &(*s)[at], line{e.Step, e.T, words.Line(strings.ToValidUTF8(journal.EventLine(e), "\uFFFD"))}
	if n := len(c.lines); n > 0 {
		l.step = max(l.step, c.lines[n-1].step)
	}
	if len(c.lines) == keptLines {
		c.lines = slices.Delete(c.lines, 0, 1)
	}
	c.lines, c.changed = append(c.lines, l), true
}

// rewind reassigns all events of later steps to the given step, after the job has rolled back to it.
func (s eventLog) rewind(step int) {
	for i := range s {
		for k := range s[i].lines {
			if l := &s[i].lines[k]; l.step >= step {
				l.step, s[i].changed = step, true
			}
		}
	}
}

// appendTo appends TensorBoard records to file, one for each kind of job event that has changed since the last
// call. Each record holds the text of that kind's events at their latest step.
func (s eventLog) appendTo(file []byte) []byte {
	for i, c := range s {
		if !c.changed {
			continue
		}
		last, markdown := c.lines[len(c.lines)-1], ""
		for _, l := range c.lines {
			if l.step == last.step {
				markdown += "    " + l.text + "\n" // a code block, so that the text is not interpreted as Markdown
			}
		}
		file = appendEvent(file, last.t, last.step, summary, message{}.withText("gorun.events/"+c.kind, markdown))
		s[i].changed = false
	}
	return file
}
