// Package notify (implementation detail) sends notifications to a webhook or a shell command. It reports a job's lost
// ranks and hosts, its failure and its end, as well as events that concern a server's models.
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

// Rate limit, for example for a job that loses a rack: at most maxMessages are sent per windowSeconds. Further
// events are only counted.
const (
	maxMessages   = 10
	windowSeconds = 600
)

// notifiedEvents lists the event kinds that trigger a message.
var notifiedEvents = []string{control.EventRankLost, control.EventHostLost, control.EventStalled, control.EventFailed, control.EventEnd}

// A message is the notification for a job event. It has the format of gorun events --json, plus the fields that a
// chat service needs to display it.
type message struct {
	control.Event
	Text    string       `json:"text"`
	Program string       `json:"program"`
	Skipped int          `json:"skipped,omitempty"` // events suppressed since the previous message
	Verdict *job.Verdict `json:"verdict,omitempty"` // set for the end event
}

func (m message) headline() (event, text string) { return m.Event.Event, m.Text }

func (m message) withText(text string) any {
	m.Text = text
	return m
}

// A payload is the content of a notification: a message about a job, or a [Notice] about a served model.
type payload interface {
	headline() (event, text string)
	withText(text string) any // returns a copy with a different text, for JSON encoding
}

// sender returns a function that delivers a notification to target, a webhook URL or a shell command. target must
// have passed Check.
func sender(target string, environ []string) func(context.Context, payload) error {
	if isAddress(target) {
		return webhook(target).send
	}
	return command{target, environ}.send
}

// A permanentError is an error that a retry would only repeat.
type permanentError struct{ error }

// notifier is the [view.View] that sends a job's losses, failure and end to one --notify target.
type notifier struct {
	send    func(context.Context, payload) error
	program string
	handled int       // number of events already handled in a batch that is redelivered after an error
	sent    []float64 // event times of the most recent messages
	skipped int
}

// New returns a view that sends a job's notable events to target, a webhook URL or a shell command. target must
// have passed Check. A command runs with the environment environ.
func New(target string, environ []string, run view.Run) view.View {
	return &notifier{program: run.Program, send: sender(target, environ)}
}

// Check validates a notification target, which is a webhook URL or a shell command. It checks that a command exists
// only if here is true, meaning that the command will run on this host.
func Check(target string, here bool) error {
	if isAddress(target) {
		return webhook(target).check()
	}
	return command{line: target}.check(here)
}

// Show sends a notification for each notable event in the batch, subject to the rate limit. It sends each one only
// once, even if the batch is redelivered.
func (n *notifier) Show(ctx context.Context, b view.Batch) error {
	var refused error
	for ; n.handled < len(b.Events); n.handled++ {
		e := b.Events[n.handled]
		if !slices.Contains(notifiedEvents, e.Event) {
			continue
		}
		if e.Event != control.EventEnd && len(n.sent) == maxMessages && e.T-n.sent[0] < windowSeconds {
			n.skipped++
			continue
		}
		err := n.send(ctx, n.message(e, b.End))
		if _, last := errors.AsType[permanentError](err); err != nil && !last {
			return err
		}
		refused = cmp.Or(refused, err)
		n.sent, n.skipped = append(n.sent[max(len(n.sent)+1-maxMessages, 0):], e.T), 0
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

// Close does nothing, because nothing is buffered.
func (*notifier) Close(context.Context) error { return nil }
