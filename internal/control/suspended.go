package control

import (
	"context"
	"io"
	"net"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// A launcher that was suspended from a terminal does not respond, possibly for hours, and so looks like a dead
// launcher. The kernel reveals the difference: it keeps a suspended process's connections open, and closes them
// when the process exits.

// suspendedKeepAlive detects the loss of the launcher's host within 8 s.
var suspendedKeepAlive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: 2 * time.Second, Count: 3}

// LauncherPauses records whether the launcher has announced that it is suspended. While it is, the client does not
// time out, and waits for as long as the launcher's process exists.
func (c *Client) LauncherPauses(does bool) { c.paused.Store(does) }

// beforeReconnect returns the delay before the next reconnect attempt. If the launcher is suspended, it first
// blocks until the launcher resumes or exits.
func (c *Client) beforeReconnect(tries int) time.Duration {
	if c.paused.Load() {
		c.awaitResume()
	}
	return backoff(tries)
}

// awaitResume blocks until the suspended launcher resumes or exits. To detect that, it connects to the launcher's
// broker and sends an invalid handshake. The broker closes that connection as soon as it runs again.
func (c *Client) awaitResume() {
	address, _, _ := strings.Cut(c.env.Broker, ",")
	dialer := net.Dialer{Timeout: dialTimeout(address), KeepAliveConfig: suspendedKeepAlive}
	conn, err := dialer.DialContext(c.link.life, "tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }() // the connection carries no data
	defer context.AfterFunc(c.link.life, func() { _ = conn.Close() })()
	c.link.hold()
	defer func() { c.link.release(c.nc) }()
	if _, err := conn.Write([]byte(invalidHandshake)); err == nil {
		_, _ = io.Copy(io.Discard, conn) // wait for the connection to close
	}
}

// hold stops the timer that gives up on an unreachable broker, until link.release is called. A disconnect in the
// meantime does not start the timer either.
func (l *link) hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopTimer()
	l.held = true
}

func (l *link) release(nc *nats.Conn) {
	l.mu.Lock()
	l.held = false
	l.mu.Unlock()
	l.down(nc)
}
