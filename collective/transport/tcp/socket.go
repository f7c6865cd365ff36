package tcp

import (
	"net"
	"time"
)

// maxProbes is the number of keepalive probes within a long Config.Silence. With only a few, a much shorter outage
// could swallow all of them.
const maxProbes = 24

// tune sets the socket options of a connection. Only control connections, which are always being read, get a
// timeout for unacknowledged data. Linux also applies that timeout to a full receive window, so on a lane it would
// mistake a slow receiver for a lost one.
func tune(c *net.TCPConn, control bool, silence time.Duration) error {
	every := max(silence/maxProbes, time.Second)
	probes := max(int(silence/every), 3)
	if !control {
		probes *= 3 // an outage that breaks a lane then breaks the control connection too, and all are opened again
	}
	err := c.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: every, Interval: every, Count: probes})
	switch {
	case err != nil:
	case control:
		err = setUserTimeout(c, silence)
	case sameHost(c):
		err = c.SetWriteBuffer(loopbackBytes)
		setCongestion(c, "reno") // on failure, the system default is good enough
	}
	return err
}

// loopbackBytes limits the data in flight between two ranks on one host, so that it is still in the cache when the
// receiver reads it. The system default grows to several MiB, which halves the throughput.
const loopbackBytes = 128 << 10

// sameHost reports whether both ends of a connection have the same IP address.
func sameHost(c *net.TCPConn) bool {
	here, ok := c.LocalAddr().(*net.TCPAddr)
	there, also := c.RemoteAddr().(*net.TCPAddr)
	return ok && also && here.IP.Equal(there.IP)
}
