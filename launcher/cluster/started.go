package cluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/keepalive"
)

// An Agent is a client's handle on a job agent that it started on a host.
type Agent struct {
	host string
	conn *tls.Conn
	over chan struct{}

	mu     sync.Mutex
	asked  bool // Close was called
	left   bool // Leave was called
	err    error
	closed sync.Once
}

// closeBound is how long Close waits for the daemon to report the job agent's exit. It includes the grace period,
// after which the daemon kills the job agent.
const closeBound = defaultGrace + killBound + 2*time.Second

// listen waits for the daemon's final response and records the result.
func (a *Agent) listen() {
	defer close(a.over)
	defer func() { _ = a.conn.Close() }() // the exchange is over
	answer, err := readFrame[response](a.conn)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err == nil && answer.Started && a.left:
	case err == nil && answer.Ended != nil && !a.asked:
		a.err = answer.Ended.err(a.host)
	case err == nil && answer.Ended != nil:
		// The exit was requested, so its status doesn't matter.
	case err == nil || errors.Is(err, io.EOF):
		a.err = fmt.Errorf("agent of host %s: %w: it has closed the connection", a.host, ErrLost)
	default:
		a.err = fmt.Errorf("agent of host %s: %w: %w", a.host, ErrLost, err)
	}
}

// Ended returns a channel that is closed when the job agent has exited, its daemon has closed the connection, or
// its host has been silent for two minutes.
func (a *Agent) Ended() <-chan struct{} { return a.over }

// Err returns why the job agent ended. It returns nil if the exit was requested or had status 0.
func (a *Agent) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Close stops the job agent and waits, with a timeout, for it to exit.
func (a *Agent) Close() error {
	a.closed.Do(func() {
		a.mu.Lock()
		a.asked = true
		a.mu.Unlock()
		keepalive.Set(a.conn, keepalive.Short) // don't wait for a silent host
		// Errors are ignored, because the daemon also stops the job agent if the connection breaks.
		_ = a.conn.SetWriteDeadline(time.Now().Add(answerBound))
		_ = writeFrame(a.conn, request{End: true})
		_ = a.conn.SetReadDeadline(time.Now().Add(closeBound))
	})
	<-a.over
	return a.Err()
}

// Leave detaches a job agent from StartLasting, so that it keeps running without this client. It returns once the
// daemon has confirmed.
func (a *Agent) Leave() error {
	a.closed.Do(func() {
		a.mu.Lock()
		a.left = true
		a.mu.Unlock()
		_ = a.conn.SetDeadline(time.Now().Add(statusBound))
		_ = writeFrame(a.conn, request{Leave: true}) // listen reports any error
	})
	<-a.over
	return a.Err()
}
