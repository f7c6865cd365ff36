package store

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

// watch ends a try in which nothing moves. One that is slow may take as long as it needs.
type watch struct {
	cancel context.CancelCauseFunc
	timer  *time.Timer
	idle   time.Duration
}

func newWatch(ctx context.Context, idle time.Duration) (context.Context, *watch) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(idle, func() { cancel(fmt.Errorf("nothing was sent or received for %v", idle)) })
	return ctx, &watch{cancel, timer, idle}
}

func (w *watch) moved() { w.timer.Reset(w.idle) }

// pause suspends the watch until the next call of moved.
func (w *watch) pause() { w.timer.Stop() }

func (w *watch) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// moving is a body that tells the watch of every byte.
type moving struct {
	io.Reader
	io.Closer
	watch  *watch
	last   bool // the try ends with it
	once   sync.Once
	closed chan struct{} // by Close; nil where nobody waits
}

func (m *moving) Read(p []byte) (int, error) {
	n, err := m.Reader.Read(p)
	if n > 0 {
		m.watch.moved()
	}
	return n, err
}

func (m *moving) Close() (err error) {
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
