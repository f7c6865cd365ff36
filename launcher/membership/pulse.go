//go:build !train

package membership

import (
	"context"
	"sync"
	"time"
)

// Gossip misses a host after a second or more, because members look at one another in turn and then ask
// around. Who decides for a job looks at all of them itself, all the time:
//
//	three pings without an answer ──► knock ──► nobody there: lost, after 0.5 to 0.7 s
//	                                       └──► somebody: it is slow, and gossip's to judge

const (
	pulseEvery  = 100 * time.Millisecond // from ping to ping, which waits as long
	pulseEach   = 3 * time.Millisecond   // for each member, where they are many
	pulseMissed = 3                      // pings in a row
	pulseLate   = 50 * time.Millisecond  // by which this host is itself late, and can't tell
)

// pulse looks at all other members until ctx ends.
func (m *Membership) pulse(ctx context.Context) {
	missed := map[string]int{}
	timer := time.NewTimer(pulseEvery)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		all := m.observer.near()
		timer.Reset(max(pulseEvery, time.Duration(len(all))*pulseEach))
		count := make([]int, len(all))
		var looking sync.WaitGroup
		for i, s := range all {
			looking.Go(func() { count[i] = m.look(ctx, s, missed[s.Host]) })
		}
		looking.Wait()
		clear(missed)
		for i, s := range all {
			missed[s.Host] = count[i]
		}
	}
}

// look pings a member that has missed so many pings, and returns how many it has missed then.
func (m *Membership) look(ctx context.Context, s Sighting, missed int) int {
	began := time.Now()
	if m.pings(s, 1) {
		m.observer.revive(s)
		return 0
	}
	if ctx.Err() != nil || time.Since(began) > probeWithin+pulseLate {
		return missed
	}
	missed++
	if missed < pulseMissed {
		return missed
	}
	if knock(ctx, s.Addr) == present || ctx.Err() != nil {
		return 0
	}
	m.observer.miss(s)
	return missed
}
