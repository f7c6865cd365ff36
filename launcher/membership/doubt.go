//go:build !train

package membership

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

// A report that a host is dead may come from a host that was itself partitioned, which considers all others dead
// and gossips that when it reconnects. A death is therefore reported only if the host doesn't respond to this host
// either. The host is probed repeatedly until it refutes the rumor, because memberlist does not probe dead hosts.

const (
	doubtPings = 2                      // unanswered pings, of 100 ms each, that confirm a death
	doubtEvery = 200 * time.Millisecond // interval between probes
	doubtFar   = time.Second            // time for a distant host to respond over TCP
	doubtMeets = 5                      // every this many probes, sync with the host directly, in case the rumor hasn't reached it
	doubtStill = time.Second            // extra time for a host whose kernel responds but whose process is paused or slow
	doubtLong  = 10 * time.Second       // replaces doubtStill if Config.Patience is set
)

// verifyDeaths probes each host that gossip reports as dead, to confirm or refute the report. It runs until ctx is
// done.
func (m *Membership) verifyDeaths(ctx context.Context) {
	var asking sync.WaitGroup
	defer asking.Wait()
	for {
		select {
		case <-m.observer.doubtful:
		case <-ctx.Done():
			return
		}
		for _, s := range m.observer.takeRumors() {
			asking.Go(func() { m.verifyDeath(ctx, s) })
		}
	}
}

// verifyDeath probes one host until its reported death is confirmed or refuted.
func (m *Membership) verifyDeath(ctx context.Context, s Sighting) {
	tick := time.NewTicker(doubtEvery)
	defer tick.Stop()
	for n := 1; m.observer.doubted(s); n++ {
		if !m.responds(ctx, s) && !m.awaitPaused(ctx, s) && !m.awaitUnreachable(ctx, s) {
			if ctx.Err() == nil { // otherwise this host is shutting down
				m.observer.confirmDeath(s)
			}
			return
		}
		if n%doubtMeets == 0 {
			m.syncWith(s.Addr)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// responds reports whether a host is alive. A host that has never answered a ping in time is too distant for pings,
// and is checked over TCP.
func (m *Membership) responds(ctx context.Context, s Sighting) bool {
	if probeTCP(ctx, s.Addr) == ended {
		return false
	}
	began := time.Now()
	if m.pings(s, doubtPings) || time.Since(began) > doubtPings*probeWithin+maxLocalDelay { // or this host itself is delayed
		return true
	}
	if m.observer.roundTrip(s.Host) != 0 {
		return time.Since(s.Since) < m.still && probeTCP(ctx, s.Addr) == present
	}
	there := make(chan bool, 1)
	m.joined.Go(func() { there <- m.syncWith(s.Addr) })
	select {
	case answered := <-there:
		return answered
	case <-time.After(doubtFar):
		return false
	}
}

// pings sends up to the given number of pings to the host in s, and reports whether it answered any.
func (m *Membership) pings(s Sighting, most int) bool {
	addr, err := netip.ParseAddrPort(s.Addr)
	if err != nil {
		return false
	}
	for range most {
		if _, err := m.list.Ping(s.Host, net.UDPAddrFromAddrPort(addr)); err == nil {
			return true
		}
	}
	return false
}

// doubt queues a gossip report that a host is dead for verification. The caller must hold o.mu.
func (o *observer) doubt(s Sighting) {
	o.suspects[s.Host] = s
	o.rumors = append(o.rumors, s)
	select {
	case o.doubtful <- struct{}{}:
	default:
	}
}

// takeRumors returns the gossip reports of dead hosts that have arrived since the last call and must be verified.
func (o *observer) takeRumors() []Sighting {
	o.mu.Lock()
	defer o.mu.Unlock()
	rumors := o.rumors
	o.rumors = nil
	return rumors
}

// doubted reports whether s, a gossip report that a host is dead, is still unverified and has not been superseded
// by a newer report.
func (o *observer) doubted(s Sighting) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.suspects[s.Host].Since.Equal(s.Since)
}

// confirmDeath accepts s, a gossip report that a host is dead, and queues it as a membership change. It does
// nothing if a newer report about that host has superseded s.
func (o *observer) confirmDeath(s Sighting) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.suspects[s.Host].Since.Equal(s.Since) {
		delete(o.suspects, s.Host)
		delete(o.trips, s.Host)
		o.enqueue(s)
	}
}
