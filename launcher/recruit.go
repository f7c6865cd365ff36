package launcher

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/job"
)

const (
	recruitEvery      = 500 * time.Millisecond // interval between searches for usable hosts
	recruitTimeout    = 15 * time.Second       // timeout for a search
	recruitBackoff    = 2 * time.Second        // initial backoff after a host fails; it doubles each time
	recruitMaxBackoff = time.Minute
	recruitStagger    = time.Second     // wait for a host before trying the next one concurrently
	helloWithin       = 5 * time.Second // time allowed for a ready agent to join the job
)

// recruit lets a running job grow or replace lost hosts: until ctx is done, it starts agents on additional hosts
// whenever the callback recruits says that the job needs slots for more ranks. The job learns about each new agent
// from the hello message with which it registers.
func (c *remoteAgents) recruit(ctx context.Context, recruits func() job.Recruiting, l agentConfig) {
	look, spare := c.launch.Reach.Look, c.launch.Reach.spare()
	if !c.launch.elastic() && look == nil {
		return
	}
	arrived := c.launch.Reach.Arrived
	if arrived == nil {
		listed := c.launch.sites.listed
		arrived = func() ([]hosts.Host, <-chan struct{}) { return listed, nil }
	}
	if look == nil {
		look = func(context.Context) ([]hosts.Host, error) {
			found, _ := arrived()
			return found, nil
		}
		spare = look
	}
	tick := time.NewTicker(recruitEvery)
	defer tick.Stop()
	s := recruiter{remote: c, config: l, starting: map[string]bool{}, again: map[string]time.Time{}, tries: map[string]int{}}
	defer s.busy.Wait()
	for {
		_, changed := arrived()
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		want := recruits()
		s.shrink(ctx, want.Shrunk)
		switch {
		case want.Slots > 0 && want.Grows:
			s.look(ctx, spare, want)
		case want.Slots > 0:
			s.look(ctx, look, want)
		}
	}
}

// A recruiter tracks the attempts to start agents on additional hosts.
type recruiter struct {
	remote   *remoteAgents
	config   agentConfig
	notified []job.Share // reduced slot counts that hosts have been notified of
	retryAt  time.Time   // when to retry failed notifications
	busy     sync.WaitGroup

	mu       sync.Mutex
	starting map[string]bool      // hosts with an attempt in progress
	again    map[string]time.Time // earliest next attempt, by host
	tries    map[string]int       // consecutive failures, by host
}

// shrink tells the cluster's hosts about the slots that the job has released, so that other jobs can use them. It
// has a short timeout, so that it doesn't delay the search for additional hosts.
func (s *recruiter) shrink(ctx context.Context, shares []job.Share) {
	l := s.remote.launch
	if l.Reach.Shrink == nil || time.Now().Before(s.retryAt) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookWithin)
	defer cancel()
	s.notified = slices.DeleteFunc(shares, func(share job.Share) bool {
		failed := !slices.Contains(s.notified, share) && l.Reach.Shrink(ctx, share.Host, l.job, share.Agent, share.Slots) != nil
		if failed {
			s.retryAt = time.Now().Add(recruitBackoff)
		}
		return failed
	})
}

// look finds hosts with free slots and starts agents on them, backing off from hosts that fail. Each host has its
// own timeout, so a slow or unreachable host barely delays the others.
func (s *recruiter) look(ctx context.Context, look func(context.Context) ([]hosts.Host, error), want job.Recruiting) {
	within, cancel := context.WithTimeout(ctx, recruitTimeout)
	found, err := look(within)
	cancel()
	if err != nil {
		return // the next tick retries
	}
	for len(found) > 0 && want.Slots > 0 && ctx.Err() == nil {
		found = s.startBatch(ctx, found, &want)
	}
}

// startBatch concurrently starts agents on the first hosts in found, as many as are needed to provide want.Slots,
// and returns the remaining hosts. It subtracts the slots that it gains from want.Slots.
//
// It waits at most recruitStagger for the agents, because ranks may have to move off a departing host quickly. The
// slots of a host that takes longer are not subtracted, so the caller tries other hosts too. If that yields too
// many slots, the job releases the surplus.
func (s *recruiter) startBatch(ctx context.Context, found []hosts.Host, want *job.Recruiting) (rest []hosts.Host) {
	ready := make(chan int, len(found)) // a host's slots; 0 if it could not be used
	asked, slots := 0, want.Slots
	for rest = found; len(rest) > 0 && slots > 0; rest = rest[1:] {
		h := rest[0]
		if h.Slots == 0 || want.Except[h.Name] || h.Name == s.remote.launch.host || !s.reserve(h.Name) {
			continue
		}
		l := s.config
		l.Host, l.Agent, l.Slots = h.Name, h.Name+"+"+nonce(), min(h.Slots, slots)
		asked, slots = asked+1, slots-l.Slots
		s.busy.Go(func() {
			well := s.remote.startAgent(ctx, h.Name, l) == nil
			s.tried(h.Name, well)
			if !well {
				l.Slots = 0
			}
			ready <- l.Slots
		})
	}
	late := time.NewTimer(recruitStagger)
	defer late.Stop()
	for range asked {
		select {
		case n := <-ready:
			want.Slots -= n
		case <-late.C:
			return rest
		}
	}
	return rest
}

// reserve reports whether an agent may be started on a host now, given the host's backoff. If so, it blocks further
// attempts on the host until recruiter.tried records the outcome.
func (s *recruiter) reserve(host string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.starting[host] || time.Now().Before(s.again[host]) {
		return false
	}
	s.starting[host] = true
	return true
}

// tried records whether an attempt to start an agent on a host succeeded (well), and sets when the host may be
// tried again. Failures back off exponentially.
func (s *recruiter) tried(host string, well bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.starting, host)
	if well {
		delete(s.tries, host)
		s.again[host] = time.Now().Add(helloWithin) // by then the host has joined the job
		return
	}
	s.tries[host]++
	s.again[host] = time.Now().Add(retry.Backoff{First: recruitBackoff, Max: recruitMaxBackoff}.Delay(s.tries[host]))
}

// startAgent starts an agent on one host.
func (c *remoteAgents) startAgent(ctx context.Context, host string, l agentConfig) failures {
	if c.launch.Reach.Each == nil {
		return failures{{host, errNoReach}}
	}
	if c.launch.brokers != nil {
		l.Broker = c.launch.brokers(host)
	}
	c.mu.Lock()
	ending := c.ending
	c.late = append(c.late, l.Agent)
	c.mu.Unlock()
	if ending {
		return failures{{host, errEnded}}
	}
	l.User, l.HostTimeout = c.launch.User, c.launch.hostTimeout()
	if !l.Lasting {
		return c.bootOne(ctx, c.launch.Reach.Each, []string{host}, l)
	}
	text, err := json.Marshal(l)
	if err != nil {
		panic("launcher: " + err.Error()) // strings and bytes always marshal
	}
	b, err := c.launch.Reach.Each(ctx, []string{host}, []int{l.Slots}, append(text, '\n'))
	if err != nil {
		return failures{{host, err}}
	}
	if left, ok := b.(Lasting); ok {
		_ = left.Leave() // gossip detects it if the agent is lost
	}
	return nil
}

// nonce returns a random suffix that distinguishes successive agents on a host.
func nonce() string {
	var b [3]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// joined records the hello message (address, ports and CPU count) of an agent that joins a running job, before
// ranks are started on its host.
func (l *launch) joined(host string, hello control.AgentHello) { l.sites.hello[host] = hello }

// agentName returns the agent's unique name within its job.
func (l agentConfig) agentName() string { return cmp.Or(l.Agent, l.Host) }
