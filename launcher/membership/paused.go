//go:build !train

package membership

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// pausedProbes notice within 4 s that the kernel of a paused host has stopped answering.
var pausedProbes = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3}

// awaitPaused reports whether a host that doesn't answer is only paused. If so, it reports the host as
// Suspect and returns when that may have changed. It holds one connection open meanwhile: repeated knocks
// would fill the paused process's accept queue, and the host would look absent.
func (m *Membership) awaitPaused(ctx context.Context, s Sighting) bool {
	if !m.pauses || knock(ctx, s.Addr) != present {
		return false
	}
	conn, err := (&net.Dialer{Timeout: joinWithin, KeepAliveConfig: pausedProbes}).DialContext(ctx, "tcp", s.Addr)
	if err != nil {
		return false
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_, _ = io.Copy(io.Discard, conn) // only its end matters
	}()
	defer func() {
		_ = conn.Close() // nothing was said
		<-closed
	}()
	m.observer.tellDoubted(s, rendezvous.Suspect)
	tick := time.NewTicker(doubtEvery)
	defer tick.Stop()
	for m.observer.doubted(s) {
		if m.pings(s, 1) {
			m.observer.tellDoubted(s, rendezvous.Registered)
			break
		}
		select {
		case <-tick.C:
		case <-closed:
			return true
		case <-ctx.Done():
			return true
		}
	}
	return true
}

// tellDoubted reports the state of a host that is said to be dead, unless something else was heard since.
func (o *observer) tellDoubted(s Sighting, state rendezvous.State) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.doubtfuls[s.Host].Since.Equal(s.Since) {
		o.tellOf(Sighting{Host: s.Host, Addr: s.Addr, State: state, Since: time.Now()})
	}
}
