//go:build !train

package membership

import (
	"context"
	"sync"
	"time"
)

// Gossip takes a second or more to detect a dead host, because members probe each other in turn and then probe
// indirectly. A host that makes decisions for a job therefore also pings every member continuously:
//
//	three missed pings ──► TCP probe ──► no response: silent, after 0.5 to 0.7 s
//	                                └──► response: the host is slow; leave the decision to gossip

const (
	heartbeatEvery     = 100 * time.Millisecond // ping interval, equal to the ping timeout
	heartbeatPerMember = 3 * time.Millisecond   // interval per member, in large groups
	maxMissedPings     = 3                      // consecutive missed pings before a TCP probe
	maxLocalDelay      = 50 * time.Millisecond  // local scheduling delay beyond which a probe's result is discarded
)

// heartbeat pings all other members until ctx is done.
func (m *Membership) heartbeat(ctx context.Context) {
	missed := map[string]int{}
	timer := time.NewTimer(heartbeatEvery)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-ctx.Done():
			return
		}
		all := m.observer.near()
		timer.Reset(max(heartbeatEvery, time.Duration(len(all))*heartbeatPerMember))
		count := make([]int, len(all))
		var looking sync.WaitGroup
		for i, s := range all {
			looking.Go(func() { count[i] = m.checkMember(ctx, s, missed[s.Host]) })
		}
		looking.Wait()
		clear(missed)
		for i, s := range all {
			missed[s.Host] = count[i]
		}
	}
}

// checkMember pings a member that has missed the given number of consecutive pings, and returns the updated number.
func (m *Membership) checkMember(ctx context.Context, s Sighting, missed int) int {
	began := time.Now()
	if m.pings(s, 1) {
		m.observer.revive(s)
		return 0
	}
	if ctx.Err() != nil || time.Since(began) > probeWithin+maxLocalDelay {
		return missed
	}
	missed++
	if missed < maxMissedPings {
		return missed
	}
	found := probeTCP(ctx, s.Addr)
	if found == present || ctx.Err() != nil {
		return 0
	}
	m.observer.miss(s, found)
	return missed
}
