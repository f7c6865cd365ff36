package control

import (
	"context"
	"fmt"
	"sync"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/sys/awake"
)

// A link tracks whether a client's connection is up, temporarily down or permanently lost. It gives up on a broker
// that stays unreachable, so that a worker exits by itself if its launcher is killed.
type link struct {
	life context.Context // canceled when the connection is permanently lost or closed
	end  context.CancelCauseFunc

	mu       sync.Mutex
	now      context.Context // canceled when the current connection breaks
	drop     context.CancelFunc
	restored chan struct{} // closed on reconnect
	gone     *awake.Timer
	held     bool // the timeout is suspended, because the launcher is known to be paused
}

func (l *link) init() {
	l.life, l.end = context.WithCancelCause(context.Background())
	l.now, l.drop = context.WithCancel(l.life)
	l.restored = make(chan struct{})
}

// current returns a context that is canceled when the current connection breaks. While the connection is down, the
// context is already canceled.
func (l *link) current() context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now
}

// reconnected returns a channel that is closed on the next reconnect.
func (l *link) reconnected() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.restored
}

func (l *link) down(nc *nats.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop()
	if l.gone == nil && !l.held && l.life.Err() == nil {
		l.countDown(nc)
	}
}

// extend restarts the timeout after which a broken broker connection counts as permanently lost. It does nothing
// while the connection is up.
func (l *link) extend(nc *nats.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.gone != nil {
		l.stopTimer()
		l.countDown(nc)
	}
}

// countDown starts the timer that declares the broker connection permanently lost after goneAfter. The caller must
// hold mu.
func (l *link) countDown(nc *nats.Conn) {
	l.gone = awake.AfterFunc(goneAfter, func() {
		l.end(fmt.Errorf("%w: its broker was unreachable for more than %v", ErrLost, goneAfter))
		nc.Close()
	})
}

func (l *link) up() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopTimer()
	l.now, l.drop = context.WithCancel(l.life)
	close(l.restored)
	l.restored = make(chan struct{})
}

func (l *link) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopTimer()
	l.drop()
	l.end(ErrClosed)
}

func (l *link) stopTimer() {
	if l.gone != nil {
		l.gone.Stop()
		l.gone = nil
	}
}

func (l *link) err() error { return context.Cause(l.life) }

// leaderChange notifies a client's pending requests when another coordinator replica becomes the leader, so that
// they are resent.
type leaderChange struct {
	mu  sync.Mutex
	now chan struct{} // closed at the next leader change
}

// next signals a leader change.
func (t *leaderChange) next() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.now != nil {
		close(t.now)
	}
	t.now = make(chan struct{})
}

func (t *leaderChange) over() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.now
}
