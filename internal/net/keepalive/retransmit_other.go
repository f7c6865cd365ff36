//go:build !linux

package keepalive

import (
	"net"
	"time"
)

// limitRetransmission leaves the system's own limit in place.
func limitRetransmission(*net.TCPConn, time.Duration) {}
