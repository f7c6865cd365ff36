package transfer

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/sys/awake"
)

// StallTimeout is how long a transfer between a job's hosts may make no progress.
const StallTimeout = time.Minute

// ErrStalled is the cause of a transfer that has made no progress for StallTimeout.
var ErrStalled = stalled(StallTimeout)

func stalled(idle time.Duration) error {
	return fmt.Errorf("no progress for %v: check the network", idle)
}

// WatchHost is NewWatchdog for a transfer within a running job, which outlasts every outage that the job waits for.
func WatchHost(ctx context.Context, hostTimeout time.Duration) (context.Context, *Watchdog) {
	if hostTimeout <= StallTimeout {
		return NewWatchdog(ctx, StallTimeout, ErrStalled)
	}
	return NewWatchdog(ctx, hostTimeout, stalled(hostTimeout))
}

// A Watchdog cancels a transfer that moves no data for too long. A transfer that is merely slow may take as long as it
// needs, and time during which this process is suspended doesn't count. It is safe for concurrent use.
type Watchdog struct {
	cancel context.CancelCauseFunc
	expire func()
	idle   time.Duration

	mu    sync.Mutex
	timer *awake.Timer
}

// NewWatchdog returns a context that is canceled with cause once the transfer has made no progress for the time idle.
// The caller must call [Watchdog.Stop].
func NewWatchdog(ctx context.Context, idle time.Duration, cause error) (context.Context, *Watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	expire := func() { cancel(cause) }
	return ctx, &Watchdog{cancel: cancel, expire: expire, idle: idle, timer: awake.AfterFunc(idle, expire)}
}

// Reset records progress, which restarts the timeout.
func (w *Watchdog) Reset() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = awake.AfterFunc(w.idle, w.expire)
}

// Write records progress, as Reset does. It never fails.
func (w *Watchdog) Write(p []byte) (int, error) {
	w.Reset()
	return len(p), nil
}

// Pause suspends the timeout until the next Reset, so that local work does not count as a stall.
func (w *Watchdog) Pause() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
}

// Stop ends the transfer and cancels its context.
func (w *Watchdog) Stop() {
	w.Pause()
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
