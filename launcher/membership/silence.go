//go:build !train

package membership

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// pausedProbes configures TCP keepalive on the connection to a host whose gorun process is paused. It detects
// within 4 s that the host's kernel has stopped responding too.
var pausedProbes = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3}

// maxProbeDelay is the delay between probes of a host that has been unreachable for many minutes.
const maxProbeDelay = 5 * time.Second

// awaitPaused reports whether a host that doesn't answer pings is only paused, meaning that its kernel still
// accepts TCP connections. If so, it marks the host as Suspect, and blocks until the host answers, the connection
// to it closes, a newer report supersedes s, or ctx is done. It holds a single connection open while waiting,
// because repeated probes would fill the paused process's accept queue and make the host look absent.
func (m *Membership) awaitPaused(ctx context.Context, s Sighting) bool {
	if !m.pauses || probeTCP(ctx, s.Addr) != present {
		return false
	}
	conn, err := (&net.Dialer{Timeout: joinWithin, KeepAliveConfig: pausedProbes}).DialContext(ctx, "tcp", s.Addr)
	if err != nil {
		return false
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_, _ = io.Copy(io.Discard, conn) // wait for the connection to close
	}()
	defer func() {
		_ = conn.Close() // no data was sent
		<-closed
	}()
	m.observer.reportSuspect(s, rendezvous.Suspect)
	tick := time.NewTicker(doubtEvery)
	defer tick.Stop()
	for m.observer.doubted(s) {
		if m.pings(s, 1) {
			m.observer.reportSuspect(s, rendezvous.Registered)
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

// awaitUnreachable reports whether a host that doesn't answer may still be alive, because it refuses no connection. If
// its kernel is silent too, awaitUnreachable reports that, and blocks until the kernel answers, a newer report supersedes s,
// or ctx is done. Gossip alone would not find the host again, because both sides soon forget each other.
func (m *Membership) awaitUnreachable(ctx context.Context, s Sighting) bool {
	if !m.pauses {
		return false
	}
	found := probeTCP(ctx, s.Addr)
	if found != absent || ctx.Err() != nil {
		return found != ended
	}
	m.observer.reportSuspect(s, rendezvous.Dead)
	for began := time.Now(); found == absent && m.observer.doubted(s); found = probeTCP(ctx, s.Addr) {
		if retry.Sleep(ctx, min(doubtEvery+time.Since(began)/100, maxProbeDelay)) != nil {
			return true
		}
		if m.observer.roundTrip(s.Host) == 0 && m.syncWith(s.Addr) { // it is too distant for probes
			return true
		}
	}
	if found == present && m.pings(s, doubtPings) {
		m.observer.reportSuspect(s, rendezvous.Registered)
	}
	return found != ended
}

// reportSuspect reports a host as paused (Suspect), unreachable (Dead) or responsive again (Registered) while the
// gossip report s of its death is being verified.
// It does nothing if a newer report has superseded s.
func (o *observer) reportSuspect(s Sighting, state rendezvous.State) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.suspects[s.Host].Since.Equal(s.Since) {
		o.enqueue(Sighting{Host: s.Host, Addr: s.Addr, State: state, Since: time.Now(), Silent: state == rendezvous.Dead})
	}
}
