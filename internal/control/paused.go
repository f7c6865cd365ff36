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
)

// The host of a launcher or a keeper can be paused without notice, as by swapping. Its kernel still accepts
// connections. A client that sees this stays, because its rank may hold the only copy of some state. That
// makes no second world: a paused launcher starts nothing, and with several keepers the lease still runs out.

const (
	excuseEvery  = 3 * time.Second // between looks at brokers that don't answer
	excuseWithin = time.Hour       // for all looks together
	hangUpWithin = time.Second     // for a broker that runs to reject notAGreeting
)

// notAGreeting makes a broker hang up as soon as it runs.
const notAGreeting = "\r\n\r\n\r\n"

// excusePauses restarts the client's timeouts whenever it finds a broker paused, until the client ends.
func (c *Client) excusePauses() {
	var excused time.Duration
	for wait(c.link.life, excuseEvery) == nil {
		switch age, _ := c.lease.age(); {
		case c.nc.IsConnected() && age < excuseEvery:
			excused = 0
		case excused < excuseWithin && !c.paused.Load() && anyPaused(c.link.life, c.env.Broker):
			excused += excuseEvery + hangUpWithin
			c.excused.Store(true)
			c.link.extend(c.nc)
		}
	}
}

// anyPaused reports whether one of the brokers accepts a connection and then doesn't react.
func anyPaused(ctx context.Context, brokers string) bool {
	var paused atomic.Bool
	var probes sync.WaitGroup
	for address := range strings.SplitSeq(brokers, ",") {
		probes.Go(func() {
			conn, err := (&net.Dialer{Timeout: dialFor(brokers)}).DialContext(ctx, "tcp", address)
			if err != nil {
				return
			}
			defer func() { _ = conn.Close() }() // nothing was said
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			_ = conn.SetDeadline(time.Now().Add(hangUpWithin)) // TCP supports deadlines
			if _, err = conn.Write([]byte(notAGreeting)); err == nil {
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
