package store

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

// A watchdog cancels an HTTP request to the store that transfers no data for too long. A request that is merely
// slow may take as long as it needs.
type watchdog struct {
	cancel context.CancelCauseFunc
	timer  *time.Timer
	idle   time.Duration
}

func newWatchdog(ctx context.Context, idle time.Duration) (context.Context, *watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(idle, func() { cancel(fmt.Errorf("nothing was sent or received for %v", idle)) })
	return ctx, &watchdog{cancel, timer, idle}
}

func (w *watchdog) moved() { w.timer.Reset(w.idle) }

// pause suspends the watchdog until the next call to moved.
func (w *watchdog) pause() { w.timer.Stop() }

func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// A watchedBody is a request or response body that reports progress to a watchdog.
type watchedBody struct {
	io.Reader
	io.Closer
	watch  *watchdog
	last   bool // closing this body ends the attempt
	once   sync.Once
	closed chan struct{} // closed by Close; may be nil
}

func (m *watchedBody) Read(p []byte) (int, error) {
	n, err := m.Reader.Read(p)
	if n > 0 {
		m.watch.moved()
	}
	return n, err
}

func (m *watchedBody) Close() (err error) {
	if m.Closer != nil {
		err = m.Closer.Close()
	}
	if m.closed != nil {
		m.once.Do(func() { close(m.closed) })
	}
	if m.last {
		m.watch.stop()
	}
	return err
}
