package transfer

import (
	"context"
	"io"
	"time"
)

// A Watchdog cancels a transfer that moves no data for too long. A transfer that is merely slow may take as long as it
// needs. It is safe for concurrent use.
type Watchdog struct {
	cancel context.CancelCauseFunc
	timer  *time.Timer
	idle   time.Duration
}

// NewWatchdog returns a context that is canceled with cause once the transfer has made no progress for the time idle.
// The caller must call [Watchdog.Stop].
func NewWatchdog(ctx context.Context, idle time.Duration, cause error) (context.Context, *Watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &Watchdog{cancel, time.AfterFunc(idle, func() { cancel(cause) }), idle}
}

// Reset records progress, which restarts the timeout.
func (w *Watchdog) Reset() { w.timer.Reset(w.idle) }

// Pause suspends the timeout until the next Reset, so that local work does not count as a stall.
func (w *Watchdog) Pause() { w.timer.Stop() }

// Stop ends the transfer and cancels its context.
func (w *Watchdog) Stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// Watch returns a reader of r that resets the watchdog whenever it has read data.
func (w *Watchdog) Watch(r io.ReadCloser) io.ReadCloser { return watchedReader{r, w} }

type watchedReader struct {
	io.ReadCloser
	watchdog *Watchdog
}

func (r watchedReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if n > 0 {
		r.watchdog.Reset()
	}
	return n, err
}
