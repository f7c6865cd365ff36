//go:build !train

package membership

import (
	"context"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Linked reports whether this binary includes gossip. The train build tag omits it.
const Linked = true

// MaxMeta is the maximum size of a host's metadata, in bytes. The metadata must fit in one packet with the host's
// name and address.
const MaxMeta = memberlist.MetaMaxSize

// A Membership is this host's view of a gossip group. It is advisory, and nothing should block on it. Callers that
// need to be sure whether a host is alive contact that host directly.
type Membership struct {
	self     string
	addr     string
	list     *memberlist.Memberlist
	observer *observer
	stop     context.CancelFunc
	still    time.Duration // how long to tolerate an unresponsive process on a responsive host
	pauses   bool          // Config.Pauses
	settle   chan struct{} // signaled after a join, to start resync
	joined   sync.WaitGroup
	closing  sync.Once
}

const (
	broadcastTimeout = 500 * time.Millisecond // time for a broadcast from this host to be sent
	joinWithin       = 2 * time.Second        // timeout for one host to respond to a join
	probeWithin      = 100 * time.Millisecond // ping timeout
	settleAfter      = 700 * time.Millisecond // delay before the first resync after a join, and between resyncs
	settleHosts      = 3                      // hosts per resync
	settleMost       = 8                      // maximum resyncs; they stop once no new hosts appear
)

// Start listens on the bind address. The group contains only this host until it joins other hosts or they join it.
func Start(cfg Config) (*Membership, error) {
	if cfg.Log == nil {
		cfg.Log = io.Discard
	}
	o := newObserver(cfg.Host)
	if err := o.setMeta(cfg.Meta); err != nil {
		return nil, err
	}
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label = cfg.Host, cfg.Group
	c.BindAddr, c.BindPort, c.AdvertisePort = cfg.Bind, cfg.Port, cfg.Port
	c.SecretKey = cfg.Key
	c.Events, c.Merge, c.Conflict, c.Delegate, c.Ping = o, o, o, o, o
	c.Logger = log.New(cfg.Log, "", log.LstdFlags|log.Lmicroseconds)
	// With memberlist's defaults, it takes 5 to 8 s for all hosts to learn of a crash.
	c.ProbeInterval, c.ProbeTimeout = 200*time.Millisecond, probeWithin
	c.SuspicionMult = 3
	if cfg.Patience > 0 {
		// Limit an unconfirmed suspicion to three times the normal timeout. The suspecting host may itself be the
		// slow one, and there may be no other host to confirm.
		c.SuspicionMult, c.SuspicionMaxTimeoutMult = cfg.Patience, 3
	}
	c.GossipInterval = 100 * time.Millisecond
	c.PushPullInterval = 5 * time.Second // repairs state after a partition or packet loss
	c.TCPTimeout = joinWithin
	c.EnableCompression = false             // it used a fifth of the CPU time and saved no packets
	c.DeadNodeReclaimTime = time.Nanosecond // a dead host may rejoin on another port
	list, err := create(c)
	if err != nil {
		return nil, fmt.Errorf("membership of host %s on %s: %w", cfg.Host, cfg.Bind, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	still := doubtStill
	if cfg.Patience > 0 {
		still = doubtLong
	}
	m := &Membership{
		still: still, pauses: cfg.Pauses, self: cfg.Host, addr: list.LocalNode().Address(),
		list: list, observer: o, stop: stop, settle: make(chan struct{}, 1),
	}
	m.joined.Go(func() { o.deliver(ctx) })
	m.joined.Go(func() { m.resync(ctx) })
	m.joined.Go(func() { m.verifyDeaths(ctx) })
	if cfg.Decides {
		m.joined.Go(func() { m.heartbeat(ctx) })
	}
	return m, nil
}

// Addr returns the host:port at which other hosts can join this one.
func (m *Membership) Addr() string { return m.addr }

// Join joins the hosts at the given addresses and, through them, the rest of their group. It succeeds if at least
// one responds.
func (m *Membership) Join(ctx context.Context, addrs ...string) error {
	_ = m.observer.takeRefusal() // clear the error of an earlier attempt
	result := make(chan error, 1)
	m.joined.Go(func() { // takes at most joinWithin per address
		_, err := m.list.Join(addrs)
		result <- err
	})
	select {
	case err := <-result:
		if taken := m.observer.takeRefusal(); taken != nil {
			return taken
		}
		if err == nil {
			select {
			case m.settle <- struct{}{}:
			default:
			}
			return nil
		}
		return fmt.Errorf("host %s joining %v: %w: %w", m.self, addrs, ErrStranger, err)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// resync exchanges state with a few random hosts shortly after a join, and repeats this until no new hosts appear.
// It is needed when hosts join concurrently. The seed host doesn't know all of them yet, and each join is gossiped
// to only a few hosts. A host that missed one would have to wait for its next periodic exchange, which took up to
// 33 s.
func (m *Membership) resync(ctx context.Context) {
	for {
		select {
		case <-m.settle:
		case <-ctx.Done():
			return
		}
		for known, n := -1, 0; known < len(m.observer.others()) && n < settleMost; n++ {
			timer := time.NewTimer(settleAfter)
			select {
			case <-timer.C:
			case <-ctx.Done():
				timer.Stop()
				return
			}
			others := m.observer.others()
			known = len(others)
			rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
			for _, addr := range others[:min(len(others), settleHosts)] {
				if ctx.Err() == nil {
					m.syncWith(addr)
				}
			}
		}
	}
}

// syncWith exchanges full state with one host, and reports whether the host responded.
func (m *Membership) syncWith(addr string) (there bool) {
	_ = m.observer.takeRefusal()        // clear the error from a peer that tried to join with this host's name
	n, _ := m.list.Join([]string{addr}) // an unreachable host is not an error
	m.observer.checkConflict()
	return n > 0
}

// SetMeta replaces this host's metadata, which may be at most MaxMeta bytes. Other hosts receive it asynchronously.
func (m *Membership) SetMeta(meta []byte) error {
	if err := m.observer.setMeta(meta); err != nil {
		return err
	}
	_ = m.list.UpdateNode(broadcastTimeout) // on timeout, the broadcast continues
	return nil
}

// RTT returns the round-trip time of the last probe of a host, or 0 if there has been none.
func (m *Membership) RTT(host string) time.Duration { return m.observer.roundTrip(host) }

// Conflict returns a channel that receives at most one error. It does so if another host with the same name joined
// concurrently and this host must leave.
func (m *Membership) Conflict() <-chan error { return m.observer.conflict }

// Sightings returns a channel of membership changes. Undelivered changes are coalesced, so that only the newest
// state of each host is delivered. Close closes the channel.
func (m *Membership) Sightings() <-chan Sighting { return m.observer.out }

// Close leaves the group gracefully, so that other hosts don't mistake it for a crash, and shuts down.
func (m *Membership) Close() error {
	return m.end(func() {
		// Leave even if there are no peers or none responds.
		m.Leave()
		_ = m.list.Leave(broadcastTimeout)
	})
}

// Leave announces that this host is about to leave. Announcing before Close matters, because otherwise some hosts
// may see the departure before they learn that it was planned.
func (m *Membership) Leave() {
	m.observer.leaves()
	_ = m.list.UpdateNode(broadcastTimeout) // on timeout, the broadcast continues
}

// Vanish shuts down without notifying other hosts. It is for a host that the others no longer depend on.
func (m *Membership) Vanish() error { return m.end(func() {}) }

func (m *Membership) end(farewell func()) (err error) {
	m.closing.Do(func() {
		farewell()
		m.stop() // stop failure detection first
		err = m.list.Shutdown()
		m.joined.Wait()
	})
	return err
}
