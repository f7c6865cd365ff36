package notify

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	mostWaiting = 64 // notices, for each target
	attempts    = 4  // at a webhook that is away or busy
	// postWithin bounds an attempt at a webhook. A command has no bound, because it may train a model.
	postWithin = 10 * time.Second
)

// Notice is something that has happened to a served model.
type Notice struct {
	Event   string    `json:"event"` // such as drift, rollback, promoted, refused
	Time    time.Time `json:"time"`  // now, if zero
	Model   string    `json:"model,omitempty"`
	Version int       `json:"version,omitempty"`
	Text    string    `json:"text"`              // a line for people
	Details any       `json:"details,omitempty"` // for programs; nobody changes it after Tell
}

func (n Notice) headline() (event, text string) { return n.Event, n.Text }

func (n Notice) saying(text string) any {
	n.Text = text
	return n
}

// Queue sends notices in their order, and never holds up those who tell them. A nil Queue sends nothing.
type Queue struct {
	say     func(line string)
	pause   time.Duration // before the second attempt; it doubles
	cancel  context.CancelFunc
	senders sync.WaitGroup

	mu      sync.Mutex
	waiting []chan Notice // by target; nil after Close
}

// NewQueue sends to targets that Check has accepted, until Close. A command inherits environ.
// What can't be sent is said.
func NewQueue(targets, environ []string, say func(line string)) *Queue {
	ctx, cancel := context.WithCancel(context.Background())
	q := &Queue{say: say, pause: time.Second, cancel: cancel}
	for _, target := range targets {
		waiting := make(chan Notice, mostWaiting)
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
	for attempt := 1; ; attempt++ {
		bounded, cancel := context.WithTimeout(ctx, postWithin)
		err := send(bounded, n)
		cancel()
		if _, last := errors.AsType[final](err); err == nil || last || attempt == attempts {
			return err
		}
		select {
		case <-time.After(q.pause << (attempt - 1)):
		case <-ctx.Done():
			return err
		}
	}
}

// Tell returns at once. It is safe for concurrent use.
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
			q.say(fmt.Sprintf("--notify: the event %s was dropped, because %d others still wait for their target", n.Event, mostWaiting))
		}
	}
}

// Close waits for what has been told, at most for grace. Then it ends the commands that still run.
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
