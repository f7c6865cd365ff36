//go:build !train

package membership

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// observer converts memberlist's callbacks to membership changes (Sighting values). The callbacks run under
// memberlist's locks, so they only record state. That state is bounded by the number of hosts.
type observer struct {
	self     string
	out      chan Sighting
	wake     chan struct{} // signaled when there are sightings to deliver
	doubtful chan struct{} // signaled when there are new reports of dead hosts to verify
	conflict chan error    // buffers the single conflict error

	mu       sync.Mutex
	meta     []byte                   // this host's metadata
	trips    map[string]time.Duration // round-trip times, by host
	alive    map[string]Sighting      // by host, including this one
	missed   map[string]presence      // hosts in alive that were reported dead because they don't respond to this host
	news     map[string]Sighting      // not yet delivered
	order    []string                 // delivery order of news
	suspects map[string]Sighting      // hosts reported dead, pending verification
	rumors   []Sighting               // entries of suspects whose verification has not started
	leaving  bool                     // this host is leaving
	refused  error                    // set if another host has this host's name
	rival    string                   // address of that host
}

func newObserver(self string) *observer {
	return &observer{
		self: self, out: make(chan Sighting), wake: make(chan struct{}, 1), doubtful: make(chan struct{}, 1), conflict: make(chan error, 1),
		suspects: make(map[string]Sighting), alive: make(map[string]Sighting), missed: make(map[string]presence),
		news: make(map[string]Sighting), trips: make(map[string]time.Duration),
	}
}

// deliver sends pending membership changes to o.out until ctx is done.
func (o *observer) deliver(ctx context.Context) {
	defer close(o.out)
	for {
		select {
		case <-o.wake:
		case <-ctx.Done():
			return
		}
		for s, ok := o.next(); ok; s, ok = o.next() {
			select {
			case o.out <- s:
			case <-ctx.Done():
				return
			}
		}
	}
}

func (o *observer) next() (Sighting, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.order) == 0 {
		return Sighting{}, false
	}
	s := o.news[o.order[0]]
	delete(o.news, o.order[0])
	o.order = o.order[1:]
	return s, true
}

func (o *observer) note(n *memberlist.Node, state rendezvous.State) {
	o.mu.Lock()
	defer o.mu.Unlock()
	s := Sighting{Host: n.Name, Addr: n.Address(), State: state, Since: time.Now()}
	delete(o.missed, n.Name)
	if state == rendezvous.Registered {
		s.Meta = slices.Clone(n.Meta) // memberlist may reuse its buffer
		o.alive[n.Name] = s
	} else {
		delete(o.alive, n.Name)
	}
	switch {
	case n.Name == o.self:
	case state == rendezvous.Dead:
		o.doubt(s)
	default:
		delete(o.suspects, n.Name)
		if state == rendezvous.Leaving {
			delete(o.trips, n.Name)
		}
		o.enqueue(s)
	}
}

// enqueue queues a host's new state for delivery, replacing any undelivered state of the same host. The caller must
// hold o.mu.
func (o *observer) enqueue(s Sighting) {
	if _, waits := o.news[s.Host]; !waits {
		o.order = append(o.order, s.Host)
	}
	o.news[s.Host] = s
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// leavingMeta is the metadata that a host sets before it leaves. memberlist distinguishes a crash from a leave
// internally, but not in its event callbacks.
const leavingMeta = "leaving"

// setMeta sets this host's metadata.
func (o *observer) setMeta(meta []byte) error {
	switch {
	case len(meta) > MaxMeta:
		return fmt.Errorf("%w: %d bytes exceed the limit of %d per host", ErrMeta, len(meta), MaxMeta)
	case string(meta) == leavingMeta:
		return fmt.Errorf("%w: %q is reserved for a host that is leaving", ErrMeta, meta)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.meta = slices.Clone(meta)
	return nil
}

// others returns the addresses of the other hosts. memberlist's own list is not used, because it can change while
// being read.
func (o *observer) others() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	var addrs []string
	for host, s := range o.alive {
		if host != o.self {
			addrs = append(addrs, s.Addr)
		}
	}
	return addrs
}

// near returns the other live hosts that are close enough to be monitored by pings: each has answered at least one
// ping before it timed out.
func (o *observer) near() (all []Sighting) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for host, s := range o.alive {
		if host != o.self && o.trips[host] != 0 {
			all = append(all, s)
		}
	}
	return all
}

// miss reports a host as dead because it doesn't respond to this host's probes, although gossip still considers it
// alive.
func (o *observer) miss(s Sighting, found presence) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now, there := o.alive[s.Host]; there && now.Since.Equal(s.Since) && o.missed[s.Host] != found {
		o.missed[s.Host] = found
		o.enqueue(Sighting{Host: s.Host, Addr: s.Addr, State: rendezvous.Dead, Since: time.Now(), Silent: found == absent})
	}
}

// revive announces that a host is alive again, if observer.miss had declared it dead for not answering this host's
// probes.
func (o *observer) revive(s Sighting) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now, there := o.alive[s.Host]; there && o.missed[s.Host] != present {
		delete(o.missed, s.Host)
		o.enqueue(now)
	}
}

func (o *observer) roundTrip(host string) time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.trips[host]
}

// NotifyPingComplete is called when a host has answered a probe.
func (o *observer) NotifyPingComplete(n *memberlist.Node, took time.Duration, _ []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, here := o.alive[n.Name]; here {
		o.trips[n.Name] = took
	}
}

// AckPayload implements memberlist.PingDelegate. It adds no data to ping acknowledgments.
func (o *observer) AckPayload() []byte { return nil }

func (o *observer) leaves() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.leaving = true
}

// NodeMeta returns this host's metadata.
func (o *observer) NodeMeta(int) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.leaving {
		return []byte(leavingMeta)
	}
	return o.meta
}

// memberlist's other ways to carry data are unused.

// NotifyMsg implements memberlist.Delegate. It does nothing, because gorun sends no user messages by gossip.
func (o *observer) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate. It returns nil, because gorun sends no user messages by gossip.
func (o *observer) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate. It returns nil, because gorun adds no data to state exchanges.
func (o *observer) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate. It does nothing, because gorun adds no data to state exchanges.
func (o *observer) MergeRemoteState([]byte, bool) {}

// NotifyJoin is called when a host appears or comes back.
func (o *observer) NotifyJoin(n *memberlist.Node) { o.NotifyUpdate(n) }

// NotifyUpdate is called when a host's address or metadata changes.
func (o *observer) NotifyUpdate(n *memberlist.Node) {
	if string(n.Meta) == leavingMeta {
		o.note(n, rendezvous.Leaving)
	} else {
		o.note(n, rendezvous.Registered)
	}
}

// NotifyLeave is called when a host has left or has timed out.
func (o *observer) NotifyLeave(n *memberlist.Node) {
	if string(n.Meta) != leavingMeta { // a graceful leave was already reported
		o.note(n, rendezvous.Dead)
	}
}

// NotifyMerge is called on both sides before a join. It rejects a host whose name is already taken, which
// memberlist would silently accept.
func (o *observer) NotifyMerge(peers []*memberlist.Node) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range peers {
		if p.State != memberlist.StateAlive {
			continue
		}
		if s, known := o.alive[p.Name]; known && s.Addr != p.Address() {
			err := nameTaken(p.Name, s.Addr, p.Address())
			if p.Name == o.self {
				o.refused, o.rival = err, p.Address()
			}
			return err
		}
	}
	return nil
}

// NotifyConflict is called when a duplicate host name is discovered through gossip rather than a join.
func (o *observer) NotifyConflict(existing, other *memberlist.Node) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if existing.Name == o.self {
		o.refused = nameTaken(existing.Name, existing.Address(), other.Address())
		o.rival = other.Address()
		o.checkConflictLocked()
	}
}

// checkConflict checks whether a state exchange has revealed another host with this host's name, and reports the
// conflict if this host must leave. It is for exchanges that this host initiates after it has joined.
func (o *observer) checkConflict() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.checkConflictLocked()
}

// checkConflictLocked reports a conflict if two hosts with the same name have joined and this host must leave. Both
// hosts apply the same rule: the one with the greater address leaves.
func (o *observer) checkConflictLocked() {
	if o.refused == nil || o.alive[o.self].Addr < o.rival {
		return
	}
	select {
	case o.conflict <- o.refused:
	default: // already reported
	}
}

func nameTaken(name, first, second string) error {
	return fmt.Errorf("%w: agents at %s and %s are both named %q: give each host a unique name", ErrNameTaken, first, second, name)
}

// takeRefusal returns and clears the pending ErrNameTaken error, which is set when another host turns out to have
// this host's name.
func (o *observer) takeRefusal() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	err := o.refused
	o.refused = nil
	return err
}
