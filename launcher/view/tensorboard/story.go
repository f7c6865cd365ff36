package tensorboard

import (
	"slices"
	"strings"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

// keptLines is how many events of one kind are remembered, to be written again.
const keptLines = 64

// story has a job's events as texts, with a tag for each kind. TensorBoard keeps one text of a tag for a
// step, and forgets texts with the steps that are undone. So a text has all events of its kind at its
// step, and those of undone steps move to the step that the job goes on from.
type story []chapter

// chapter is the newest events of a kind. Their steps never fall.
type chapter struct {
	kind    string
	lines   []line
	changed bool
}

type line struct {
	step int
	t    float64
	text string
}

// add takes in an event.
func (s *story) add(e control.Event) {
	at := slices.IndexFunc(*s, func(c chapter) bool { return c.kind == e.Event })
	if at < 0 {
		at, *s = len(*s), append(*s, chapter{kind: e.Event})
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

// rewind moves the events of a step and of later ones to that step.
func (s story) rewind(step int) {
	for i := range s {
		for k := range s[i].lines {
			if l := &s[i].lines[k]; l.step >= step {
				l.step, s[i].changed = step, true
			}
		}
	}
}

// appendTo adds the newest text of each kind that has changed to a file.
func (s story) appendTo(file []byte) []byte {
	for i, c := range s {
		if !c.changed {
			continue
		}
		last, markdown := c.lines[len(c.lines)-1], ""
		for _, l := range c.lines {
			if l.step == last.step {
				markdown += "    " + l.text + "\n" // a block of code, so that no text is taken for markup
			}
		}
		file = appendEvent(file, last.t, last.step, summary, message{}.withText("gorun.events/"+c.kind, markdown))
		s[i].changed = false
	}
	return file
}
