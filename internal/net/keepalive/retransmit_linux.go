package keepalive

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// limitRetransmission bounds how long sent data may stay unacknowledged. The kernel sends no keepalive probes
// meanwhile, and would retransmit for 15 minutes.
func limitRetransmission(c *net.TCPConn, limit time.Duration) {
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { // fails only if c is closed
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
}
