package control

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
)

// The host of a launcher or coordinator can pause without notice, for example while swapping. Its kernel still
// accepts connections. A client that detects this keeps waiting, because its rank may hold the only copy of some
// state. Waiting cannot cause split brain: a paused launcher starts no ranks, and with several coordinator replicas
// the lease still expires.

const (
	pauseProbeEvery = 3 * time.Second // interval between probes of unresponsive brokers
	maxPause        = time.Hour       // total time for which a pause is tolerated
	hangUpWithin    = time.Second     // time for a running broker to reject invalidHandshake
)

// invalidHandshake is data that is not a valid TLS handshake. A running broker closes the connection when it reads
// it, whereas a paused broker does not react.
const invalidHandshake = "\r\n\r\n\r\n"

// toleratePauses keeps the client from giving up on a broker whose host is paused. While the broker is
// unresponsive, it probes it periodically, and restarts the client's timeouts if it is only paused. It runs until
// the client shuts down.
func (c *Client) toleratePauses() {
	var excused time.Duration
	for retry.Sleep(c.link.life, pauseProbeEvery) == nil {
		switch age, _ := c.lease.age(); {
		case c.nc.IsConnected() && age < pauseProbeEvery:
			excused = 0
		case excused < maxPause && !c.paused.Load() && anyPaused(c.link.life, c.env.Broker):
			excused += pauseProbeEvery + hangUpWithin
			c.pauseSeen.Store(true)
			c.link.extend(c.nc)
		}
	}
}

// anyPaused reports whether any of the brokers accepts a connection and then does not respond.
func anyPaused(ctx context.Context, brokers string) bool {
	var paused atomic.Bool
	var probes sync.WaitGroup
	for address := range strings.SplitSeq(brokers, ",") {
		probes.Go(func() {
			conn, err := (&net.Dialer{Timeout: dialTimeout(brokers)}).DialContext(ctx, "tcp", address)
			if err != nil {
				return
			}
			defer func() { _ = conn.Close() }() // the connection carries no data
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			_ = conn.SetDeadline(time.Now().Add(hangUpWithin)) // TCP supports deadlines
			if _, err = conn.Write([]byte(invalidHandshake)); err == nil {
				_, err = conn.Read(make([]byte, 1))
			}
			if errors.Is(err, os.ErrDeadlineExceeded) {
				paused.Store(true)
			}
		})
	}
	probes.Wait()
	return paused.Load()
}
