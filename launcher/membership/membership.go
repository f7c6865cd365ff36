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

// Linked says whether this binary gossips: build tag train leaves it out.
const Linked = true

// MaxMeta bounds what a host tells of itself, in bytes: with it go name and address, into
// one packet.
const MaxMeta = memberlist.MetaMaxSize

// Membership is the hosts that see each other. Nothing waits for it: who needs to know who
// is there asks the hosts themselves.
type Membership struct {
	self     string
	addr     string
	list     *memberlist.Memberlist
	observer *observer
	stop     context.CancelFunc
	still    time.Duration // for a process that doesn't answer, on a host that does
	pauses   bool          // Config.Pauses
	settle   chan struct{} // one token if others were joined and not all they know has come
	joined   sync.WaitGroup
	closing  sync.Once
}

const (
	tellWithin  = 500 * time.Millisecond // for a word of this host to get out
	joinWithin  = 2 * time.Second        // for one host to answer
	probeWithin = 100 * time.Millisecond // for it to answer a ping
	settleAfter = 700 * time.Millisecond // from having joined until others are asked too, and until they are asked again
	settleHosts = 3                      // how many
	settleMost  = 8                      // times, as long as they know of more
)

// Start listens on the bind address. The membership is this host alone
// until it joins others or they join it.
func Start(cfg Config) (*Membership, error) {
	if cfg.Log == nil {
		cfg.Log = io.Discard
	}
	o := newObserver(cfg.Host)
	if err := o.tells(cfg.Meta); err != nil {
		return nil, err
	}
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label = cfg.Host, cfg.Group
	c.BindAddr, c.BindPort, c.AdvertisePort = cfg.Bind, cfg.Port, cfg.Port
	c.SecretKey = cfg.Key
	c.Events, c.Merge, c.Conflict, c.Delegate, c.Ping = o, o, o, o, o
	c.Logger = log.New(cfg.Log, "", log.LstdFlags|log.Lmicroseconds)
	// With the defaults a crash is known to all after 5 to 8 s.
	c.ProbeInterval, c.ProbeTimeout = 200*time.Millisecond, probeWithin
	c.SuspicionMult = 3
	if cfg.Patience > 0 {
		// A suspicion that nobody shares takes three times as long, no more: the suspicious
		// host may be the one that is too slow, and there may be nobody else to ask.
		c.SuspicionMult, c.SuspicionMaxTimeoutMult = cfg.Patience, 3
	}
	c.GossipInterval = 100 * time.Millisecond
	c.PushPullInterval = 5 * time.Second // heals what a partition or a lost packet left behind
	c.TCPTimeout = joinWithin
	c.EnableCompression = false             // it took a fifth of the processor's time and spares no packet
	c.DeadNodeReclaimTime = time.Nanosecond // a host that died may come back at another port
	list, err := create(c)
	if err != nil {
		return nil, fmt.Errorf("membership of host %s on %s: %w", cfg.Host, cfg.Bind, err)
	}
	ctx, stop := context.WithCancel(context.Background())
	still := doubtStill
	if cfg.Patience > 0 {
		still = doubtLong
	}
	m := &Membership{still: still, pauses: cfg.Pauses, self: cfg.Host, addr: list.LocalNode().Address(), list: list, observer: o, stop: stop, settle: make(chan struct{}, 1)}
	m.joined.Go(func() { o.deliver(ctx) })
	m.joined.Go(func() { m.settles(ctx) })
	m.joined.Go(func() { m.doubts(ctx) })
	if cfg.Decides {
		m.joined.Go(func() { m.pulse(ctx) })
	}
	return m, nil
}

// Addr is where other hosts join this one, as host:port.
func (m *Membership) Addr() string { return m.addr }

// Join meets the hosts at the given addresses, and through them all that they know. One
// that answers is enough.
func (m *Membership) Join(ctx context.Context, addrs ...string) error {
	_ = m.observer.refusal() // of an earlier attempt
	result := make(chan error, 1)
	m.joined.Go(func() { // bounded by joinWithin for each address
		_, err := m.list.Join(addrs)
		result <- err
	})
	select {
	case err := <-result:
		if taken := m.observer.refusal(); taken != nil {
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

// settles asks a few others for all they know, a while after this host has joined, and again until that is
// nothing new. Hosts that join at the same time as it aren't known to whom it has joined, and the word that
// they are there is sent to few: one that misses it would wait for the next exchange of its own, which took
// up to 33 s.
func (m *Membership) settles(ctx context.Context) {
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
					m.meet(addr)
				}
			}
		}
	}
}

// meet exchanges all that is known with one host, if it is there.
func (m *Membership) meet(addr string) (there bool) {
	_ = m.observer.refusal()            // of one who came here with this host's name
	n, _ := m.list.Join([]string{addr}) // who is gone has nothing to say
	m.observer.yields()
	return n > 0
}

// SetMeta changes what this host tells of itself: at most MaxMeta bytes. The others hear of
// it soon.
func (m *Membership) SetMeta(meta []byte) error {
	if err := m.observer.tells(meta); err != nil {
		return err
	}
	_ = m.list.UpdateNode(tellWithin) // else it is still on its way
	return nil
}

// RTT is how long the last probe of a host took there and back; 0 if there was none yet.
func (m *Membership) RTT(host string) time.Duration { return m.observer.roundTrip(host) }

// Conflict tells, at most once, that another host of this one's name has joined elsewhere at
// the same time, and that this host is the one to go.
func (m *Membership) Conflict() <-chan error { return m.observer.conflict }

// Sightings gives what changed since it was last looked at: the newest word on each host.
// It is closed by Close.
func (m *Membership) Sightings() <-chan Sighting { return m.observer.out }

// Close leaves the others, so that they know it was planned, and ends.
func (m *Membership) Close() error {
	return m.end(func() {
		// Nobody to tell, or nobody who answers, is no reason not to go.
		m.Leave()
		_ = m.list.Leave(tellWithin)
	})
}

// Leave tells the others that this host is about to leave, before it does so by Close: that
// it is gone may reach some of them before the reason.
func (m *Membership) Leave() {
	m.observer.leaves()
	_ = m.list.UpdateNode(tellWithin) // else it is still on its way
}

// Vanish ends without a word to the others, who don't count on this host any more.
func (m *Membership) Vanish() error { return m.end(func() {}) }

func (m *Membership) end(farewell func()) (err error) {
	m.closing.Do(func() {
		farewell()
		m.stop() // nobody's silence means anything from here
		err = m.list.Shutdown()
		m.joined.Wait()
	})
	return err
}
