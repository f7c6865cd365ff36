package notify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	maxPending = 64 // queued notices per target
	attempts   = 4  // for a webhook that is unreachable or busy
	// postTimeout limits one webhook attempt. Commands have no timeout, because they may train a model.
	postTimeout = 10 * time.Second
)

// A Notice describes an event that concerns a served model.
type Notice struct {
	Event   string    `json:"event"` // such as drift, rollback, promoted, refused
	Time    time.Time `json:"time"`  // defaults to the current time
	Model   string    `json:"model,omitempty"`
	Version int       `json:"version,omitempty"`
	Text    string    `json:"text"`              // one human-readable line
	Details any       `json:"details,omitempty"` // machine-readable; must not be modified after Tell
}

func (n Notice) headline() (event, text string) { return n.Event, n.Text }

func (n Notice) withText(text string) any {
	n.Text = text
	return n
}

// A Queue delivers a model server's notices to webhooks and shell commands, in order, without ever blocking its
// callers. A nil Queue sends nothing.
type Queue struct {
	say     func(line string)
	pause   time.Duration // delay before the second attempt; doubles with each retry
	cancel  context.CancelFunc
	senders sync.WaitGroup

	mu      sync.Mutex
	waiting []chan Notice // one per target; nil after Close
}

// NewQueue returns a queue that sends to targets until it is closed. The targets must have passed Check. A command
// inherits environ. Delivery failures are reported through say.
func NewQueue(targets, environ []string, say func(line string)) *Queue {
	ctx, cancel := context.WithCancel(context.Background())
	q := &Queue{say: say, pause: time.Second, cancel: cancel}
	for _, target := range targets {
		waiting := make(chan Notice, maxPending)
		q.waiting = append(q.waiting, waiting)
		q.senders.Go(func() {
			for n := range waiting {
				if err := q.deliver(ctx, target, environ, n); err != nil {
					say(fmt.Sprintf("--notify: the event %s was not delivered: %v", n.Event, err))
				}
			}
		})
	}
	return q
}

func (q *Queue) deliver(ctx context.Context, target string, environ []string, n Notice) error {
	send := sender(target, environ)
	if !isAddress(target) {
		return send(ctx, n)
	}
	var last error // says more than the cause of a cancellation would
	_ = retry.Backoff{First: q.pause}.Do(ctx, func(try int) (again bool, err error) {
		bounded, cancel := context.WithTimeout(ctx, postTimeout)
		defer cancel()
		last = send(bounded, n)
		_, permanent := errors.AsType[permanentError](last)
		return last != nil && !permanent && try < attempts, last
	})
	return last
}

// Tell queues the notice n for delivery to every target, and returns immediately. It is safe for concurrent use.
func (q *Queue) Tell(n Notice) {
	if q == nil {
		return
	}
	if n.Time.IsZero() {
		n.Time = time.Now().UTC()
	}
	n.Text = words.Line(n.Text)
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, waiting := range q.waiting {
		select {
		case waiting <- n:
		default:
			q.say(fmt.Sprintf("--notify: the event %s was dropped, because %d events are already queued for the target", n.Event, maxPending))
		}
	}
}

// Close waits up to grace for queued notices to be delivered, then kills any commands that are still running.
func (q *Queue) Close(grace time.Duration) {
	if q == nil {
		return
	}
	q.mu.Lock()
	for _, waiting := range q.waiting {
		close(waiting)
	}
	q.waiting = nil
	q.mu.Unlock()
	defer q.cancel()
	defer time.AfterFunc(grace, q.cancel).Stop()
	q.senders.Wait()
}
