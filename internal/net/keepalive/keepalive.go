// Package keepalive sets how long a TCP connection survives while the peer's host is silent. The kernel answers the
// probes, so a stopped process is not silent. A peer that closes or resets the connection ends it at once.
package keepalive

import (
	"crypto/tls"
	"net"
	"time"
)

const (
	// Short is the limit for a connection that can be opened again at no cost.
	Short = 4 * time.Second
	// Long is the limit for a connection whose end kills ranks. It exceeds the longest time for which a job may wait
	// for a silent host, so that the job decides.
	Long = 2 * time.Hour
	// maxProbes is the most that Linux accepts. There, the limit on retransmission overrides the number of probes.
	maxProbes = 127
)

// Set makes c fail once the peer's host has been silent for limit. It probes every second whatever the limit, so a
// host that has rebooted resets the connection promptly. It ignores a connection that is closed, or that is neither
// TCP nor TLS over TCP.
func Set(c net.Conn, limit time.Duration) {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	probes := min(max(1, int(limit/time.Second)-1), maxProbes)
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: probes})
	limitRetransmission(tcp, limit)
}
