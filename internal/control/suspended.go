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

// LauncherPauses records whether the launcher has announced that it is suspended. While it is suspended, the client
// waits for as long as the launcher's process exists.
func (c *Client) LauncherPauses(does bool) { c.paused.Store(does) }

// beforeReconnect returns the delay before the next reconnect attempt. If the launcher is suspended, it first
// blocks until the launcher resumes or exits.
func (c *Client) beforeReconnect(tries int) time.Duration {
	if c.paused.Load() {
		c.awaitResume()
	}
	return backoff(tries)
}

// awaitResume blocks until a suspended broker resumes or exits. It sends an invalid handshake, so that the broker
// closes the connection as soon as it runs again.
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

// hold suspends the timeout for an unreachable broker until release is called. This also covers a disconnect that
// is reported after hold.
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
