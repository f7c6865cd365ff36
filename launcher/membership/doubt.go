//go:build !train

package membership

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

// A word that a host is dead may come from one that was cut off itself: that one takes all
// others for dead, and says so when it is back. So a death is told of only when the host
// doesn't answer this one either. Until it has refuted the word it is asked again and again,
// since the library doesn't look after the dead.

const (
	doubtPings = 2                      // of 100 ms each, without an answer: then it is dead
	doubtEvery = 200 * time.Millisecond // from question to question
	doubtFar   = time.Second            // for one that is far away to answer over TCP
	doubtMeets = 5                      // at how many of these it is told itself, if gossip hasn't reached it
	doubtStill = time.Second            // more for one whose kernel answers: its processes stand still, or are slow
	doubtLong  = 10 * time.Second       // the same where Patience is asked for
)

// doubts looks after deaths that were heard of until ctx ends.
func (m *Membership) doubts(ctx context.Context) {
	var asking sync.WaitGroup
	defer asking.Wait()
	for {
		select {
		case <-m.observer.doubtful:
		case <-ctx.Done():
			return
		}
		for _, s := range m.observer.heard() {
			asking.Go(func() { m.ask(ctx, s) })
		}
	}
}

// ask finds out about one death.
func (m *Membership) ask(ctx context.Context, s Sighting) {
	tick := time.NewTicker(doubtEvery)
	defer tick.Stop()
	for n := 1; m.observer.doubted(s); n++ {
		if !m.answers(ctx, s) && !m.awaitPaused(ctx, s) {
			if ctx.Err() == nil { // else it is this one that is going
				m.observer.convict(s)
			}
			return
		}
		if n%doubtMeets == 0 {
			m.meet(s.Addr)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// answers says whether a host is there. One that has never answered a probe in time is too far
// away for that, and is asked over TCP.
func (m *Membership) answers(ctx context.Context, s Sighting) bool {
	if knock(ctx, s.Addr) == ended {
		return false
	}
	began := time.Now()
	if m.pings(s, doubtPings) || time.Since(began) > doubtPings*probeWithin+pulseLate { // or this host is late itself
		return true
	}
	if m.observer.roundTrip(s.Host) != 0 {
		return time.Since(s.Since) < m.still && knock(ctx, s.Addr) == present
	}
	there := make(chan bool, 1)
	m.joined.Go(func() { there <- m.meet(s.Addr) })
	select {
	case answered := <-there:
		return answered
	case <-time.After(doubtFar):
		return false
	}
}

// pings says whether a host answers one of so many.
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

// doubt notes that a host is said to be dead. The observer is locked.
func (o *observer) doubt(s Sighting) {
	o.doubtfuls[s.Host] = s
	o.rumours = append(o.rumours, s)
	select {
	case o.doubtful <- struct{}{}:
	default:
	}
}

// heard takes what was noted since it was last called.
func (o *observer) heard() []Sighting {
	o.mu.Lock()
	defer o.mu.Unlock()
	rumours := o.rumours
	o.rumours = nil
	return rumours
}

// doubted is whether nothing else was heard of the host since.
func (o *observer) doubted(s Sighting) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.doubtfuls[s.Host].Since.Equal(s.Since)
}

// convict tells of a death, unless something else was heard since.
func (o *observer) convict(s Sighting) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.doubtfuls[s.Host].Since.Equal(s.Since) {
		delete(o.doubtfuls, s.Host)
		delete(o.trips, s.Host)
		o.tellOf(s)
	}
}
