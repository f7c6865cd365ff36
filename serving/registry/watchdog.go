package registry

import (
	"context"
	"io"
	"time"
)

// A watchdog cancels a transfer that makes no progress.
type watchdog struct {
	timer *time.Timer
	stop  context.CancelCauseFunc
}

// newWatchdog returns a context that is canceled with errStalled once no byte has been transferred for
// stallTimeout.
func newWatchdog(ctx context.Context) (context.Context, *watchdog) {
	ctx, stop := context.WithCancelCause(ctx)
	return ctx, &watchdog{time.AfterFunc(stallTimeout, func() { stop(errStalled) }), stop}
}

func (w *watchdog) moved() { w.timer.Reset(stallTimeout) }

// pause stops the timer until the next transfer, so that local work does not count as a stall.
func (w *watchdog) pause() { w.timer.Stop() }

func (w *watchdog) end() {
	w.timer.Stop()
	w.stop(nil)
}

// watchedReader resets a watchdog's stall timer after each read.
type watchedReader struct {
	io.ReadCloser
	*watchdog
}

// Read reads from the wrapped reader and resets the watchdog's stall timer.
func (m watchedReader) Read(p []byte) (int, error) {
	n, err := m.ReadCloser.Read(p)
	m.moved()
	return n, err
}
