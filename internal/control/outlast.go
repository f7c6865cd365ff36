package control

import (
	"context"
	"io"
	"net"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
)

// A launcher that a terminal has stopped answers nothing, for hours perhaps, and neither does one that
// is gone. But the kernel keeps the connections of a process that is only stopped, and closes them
// with its end.

// outlastProbes notice within 8 s that the launcher's host is gone.
var outlastProbes = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: 2 * time.Second, Count: 3}

// LauncherPauses says whether the launcher has announced that it stands still. As long as it does,
// it is not given up while its process exists.
func (c *Client) LauncherPauses(does bool) { c.paused.Store(does) }

// beforeReconnect returns when the next attempt to reconnect is due, and how long it has yet to wait.
func (c *Client) beforeReconnect(tries int) time.Duration {
	if c.paused.Load() {
		c.outlast()
	}
	return pause(tries)
}

// outlast returns when a broker that stands still runs again, or is gone. It is sent what no client
// would send, so that it hangs up as soon as it runs.
func (c *Client) outlast() {
	address, _, _ := strings.Cut(c.env.Broker, ",")
	dialer := net.Dialer{Timeout: dialFor(address), KeepAliveConfig: outlastProbes}
	conn, err := dialer.DialContext(c.link.life, "tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }() // nothing was said
	defer context.AfterFunc(c.link.life, func() { _ = conn.Close() })()
	c.link.hold()
	defer func() { c.link.release(c.nc) }()
	if _, err := conn.Write([]byte(notAGreeting)); err == nil {
		_, _ = io.Copy(io.Discard, conn) // its end is what it is for
	}
}

// hold stops the time after which a broker that is unreachable is given up, until release. That the
// connection is down may be told later.
func (l *link) hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rest()
	l.held = true
}

func (l *link) release(nc *nats.Conn) {
	l.mu.Lock()
	l.held = false
	l.mu.Unlock()
	l.down(nc)
}
