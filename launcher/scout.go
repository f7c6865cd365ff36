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
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/job"
)

const (
	scoutEvery  = 500 * time.Millisecond // for hosts that an elastic job could use
	scoutWithin = 15 * time.Second       // for one to be looked up, or for its agent to be ready
	scoutPause  = 2 * time.Second        // after a host could not be used; it doubles each time
	scoutMost   = time.Minute
	scoutNext   = time.Second     // for a host to be ready, until the next is tried beside it
	helloWithin = 5 * time.Second // for an agent that is ready to be part of the job
)

// scout has agents started on hosts that a job looks for, until ctx ends. What comes of them
// is told by their hellos.
func (c *remoteAgents) scout(ctx context.Context, recruits func() job.Recruiting, l agentConfig) {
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
	tick := time.NewTicker(scoutEvery)
	defer tick.Stop()
	s := scout{remote: c, config: l, again: map[string]time.Time{}, tries: map[string]int{}}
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

// scout is what is remembered of hosts that an agent was to be started on.
type scout struct {
	remote *remoteAgents
	config agentConfig
	told   []job.Share // that hosts know of
	retell time.Time   // when the others are tried again
	busy   sync.WaitGroup

	mu    sync.Mutex
	again map[string]time.Time // when a host is tried next
	tries map[string]int       // in vain
}

// shrink tells hosts which slots the job has given back. It takes little time from the search for hosts.
func (s *scout) shrink(ctx context.Context, shares []job.Share) {
	l := s.remote.launch
	if l.Reach.Shrink == nil || time.Now().Before(s.retell) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookWithin)
	defer cancel()
	s.told = slices.DeleteFunc(shares, func(share job.Share) bool {
		failed := !slices.Contains(s.told, share) && l.Reach.Shrink(ctx, share.Host, l.job, share.Agent, share.Slots) != nil
		if failed {
			s.retell = time.Now().Add(scoutPause)
		}
		return failed
	})
}

// look has agents started where there are slots. One that could not be is left alone for a
// while. Each host has its own time: one that is slow or doesn't answer takes little from those after it.
func (s *scout) look(ctx context.Context, look func(context.Context) ([]hosts.Host, error), want job.Recruiting) {
	within, cancel := context.WithTimeout(ctx, scoutWithin)
	found, err := look(within)
	cancel()
	if err != nil {
		return // there is another time
	}
	for len(found) > 0 && want.Slots > 0 && ctx.Err() == nil {
		found = s.some(ctx, found, &want)
	}
}

// some has agents started on as many of the first hosts as there are slots wanted, at once, and returns the rest.
// Slots of hosts that are late are still wanted, because ranks whose host goes can't wait. The job gives back
// what it gets twice.
func (s *scout) some(ctx context.Context, found []hosts.Host, want *job.Recruiting) (rest []hosts.Host) {
	ready := make(chan int, len(found)) // a host's slots; 0 if it could not be used
	asked, slots := 0, want.Slots
	for rest = found; len(rest) > 0 && slots > 0; rest = rest[1:] {
		h := rest[0]
		if h.Slots == 0 || want.Except[h.Name] || h.Name == s.remote.launch.host || !s.may(h.Name) {
			continue
		}
		l := s.config
		l.Host, l.Agent, l.Slots = h.Name, h.Name+"+"+nonce(), min(h.Slots, slots)
		asked, slots = asked+1, slots-l.Slots
		s.busy.Go(func() {
			within, cancel := context.WithTimeout(ctx, scoutWithin)
			defer cancel()
			well := s.remote.enlistOne(within, h.Name, l) == nil
			s.tried(h.Name, well)
			if !well {
				l.Slots = 0
			}
			ready <- l.Slots
		})
	}
	late := time.NewTimer(scoutNext)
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

// may says whether a host may be tried now, and leaves it to the caller until tried.
func (s *scout) may(host string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Before(s.again[host]) {
		return false
	}
	s.again[host] = now.Add(scoutMost)
	return true
}

// tried notes what came of it.
func (s *scout) tried(host string, well bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if well {
		delete(s.tries, host)
		s.again[host] = time.Now().Add(helloWithin) // by then the job has it
		return
	}
	s.tries[host]++
	s.again[host] = time.Now().Add(min(scoutPause<<min(s.tries[host]-1, 10), scoutMost))
}

// enlistOne has an agent started on one host.
func (c *remoteAgents) enlistOne(ctx context.Context, host string, l agentConfig) failures {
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
	l.User = c.launch.User
	if !l.Lasting {
		return c.bootOne(ctx, c.launch.Reach.Each, []string{host}, l)
	}
	text, err := json.Marshal(l)
	if err != nil {
		panic("launcher: " + err.Error()) // words and bytes
	}
	b, err := c.launch.Reach.Each(ctx, []string{host}, []int{l.Slots}, append(text, '\n'))
	if err != nil {
		return failures{{host, err}}
	}
	if left, ok := b.(Lasting); ok {
		_ = left.Leave() // gossip tells if it is lost just now
	}
	return nil
}

// nonce tells an agent of a host from those before it.
func nonce() string {
	var b [3]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}

// joined takes in what the agent of a host has said, before ranks are started there.
func (l *launch) joined(host string, hello control.AgentHello) { l.sites.hello[host] = hello }

// known is the agent's name among those of its job.
func (l agentConfig) known() string { return cmp.Or(l.Agent, l.Host) }
