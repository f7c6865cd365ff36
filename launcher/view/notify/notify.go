// Package notify tells a webhook or a command of a job's losses, its failure and its end,
// and of what happens to the models of a server.
package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A job that loses a rack sends so many messages within so many seconds, and counts the rest.
const (
	mostMessages  = 10
	withinSeconds = 600
)

// told are the kinds of events that are worth a message.
var told = []string{control.EventRankLost, control.EventHostLost, control.EventStalled, control.EventFailed, control.EventEnd}

// message is an event as gorun events --json has it, and what a chat needs to show it.
type message struct {
	control.Event
	Text    string       `json:"text"`
	Program string       `json:"program"`
	Skipped int          `json:"skipped,omitempty"` // events since the last message that got none
	Verdict *job.Verdict `json:"verdict,omitempty"` // with the end
}

func (m message) headline() (event, text string) { return m.Event.Event, m.Text }

func (m message) saying(text string) any {
	m.Text = text
	return m
}

// letter is what a target is sent.
type letter interface {
	headline() (event, text string)
	saying(text string) any // the letter with another text, for JSON
}

// sender is the way to a target that Check has accepted.
func sender(target string, environ []string) func(context.Context, letter) error {
	if isAddress(target) {
		return webhook(target).send
	}
	return command{target, environ}.send
}

// final is an error that another attempt would only repeat.
type final struct{ error }

// notifier is the view.
type notifier struct {
	send    func(context.Context, letter) error
	program string
	handled int       // events of the batch that is shown again after an error
	sent    []float64 // when the events of the newest messages were
	skipped int
}

// New tells a target that Check has accepted. A command inherits environ.
func New(target string, environ []string, run view.Run) view.View {
	return &notifier{program: run.Program, send: sender(target, environ)}
}

// Check says what is wrong with a target. A command is looked for only if it is to run here.
func Check(target string, here bool) error {
	if isAddress(target) {
		return webhook(target).check()
	}
	return command{line: target}.check(here)
}

// Show sends each message once, although a batch may come again.
func (n *notifier) Show(ctx context.Context, b view.Batch) error {
	var refused error
	for ; n.handled < len(b.Events); n.handled++ {
		e := b.Events[n.handled]
		if !slices.Contains(told, e.Event) {
			continue
		}
		if e.Event != control.EventEnd && len(n.sent) == mostMessages && e.T-n.sent[0] < withinSeconds {
			n.skipped++
			continue
		}
		err := n.send(ctx, n.message(e, b.End))
		if _, last := errors.AsType[final](err); err != nil && !last {
			return err
		}
		refused = cmp.Or(refused, err)
		n.sent, n.skipped = append(n.sent[max(len(n.sent)+1-mostMessages, 0):], e.T), 0
	}
	if refused == nil {
		n.handled = 0
	}
	return refused
}

func (n *notifier) message(e control.Event, end *job.Verdict) message {
	m := message{Event: e, Program: n.program, Skipped: n.skipped}
	m.Text = words.Line(fmt.Sprintf("gorun %s (%s): %s", e.Job, n.program, journal.EventLine(e)))
	if n.skipped > 0 {
		m.Text += " (and " + words.Plural(n.skipped, "earlier event") + ")"
	}
	if e.Event == control.EventEnd {
		m.Verdict = end
	}
	return m
}

// Close has nothing to write.
func (*notifier) Close(context.Context) error { return nil }
