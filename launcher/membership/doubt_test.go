package membership

import (
	"errors"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/testutil/late"
	"github.com/gorun-ml/gorun/internal/testutil/testseed"
	"github.com/gorun-ml/gorun/internal/testutil/testsize"
)

// gag is a transport that, when enabled, sends only to one address. It still receives everything.
type gag struct {
	*streamLimiter
	but atomic.Pointer[string] // the allowed address; nil while disabled
}

func (g *gag) sends(addr string) bool {
	but := g.but.Load()
	return but == nil || *but == addr
}

func (g *gag) WriteTo(b []byte, addr string) (time.Time, error) {
	return g.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (g *gag) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if !g.sends(a.Addr) {
		return time.Now(), nil // drop the packet
	}
	return g.streamLimiter.WriteToAddress(b, a)
}

func (g *gag) DialAddressTimeout(a memberlist.Address, within time.Duration) (net.Conn, error) {
	if !g.sends(a.Addr) {
		return nil, errors.New("no route")
	}
	return g.streamLimiter.DialAddressTimeout(a, within)
}

// hasty is a member that quickly declares two other members dead.
type hasty struct {
	gag    *gag
	others map[string]string // addresses by host
	dead   chan string       // the first host declared dead
}

func (h *hasty) NotifyJoin(*memberlist.Node)   {}
func (h *hasty) NotifyUpdate(*memberlist.Node) {}

// NotifyLeave lets the death notice reach only the other host. The notice is already queued, but is not sent until
// this call returns. If the victim received it too, it could refute the notice before the other host saw it.
func (h *hasty) NotifyLeave(n *memberlist.Node) {
	for host, addr := range h.others {
		if silent := h.gag.but.Load(); host != n.Name && silent != nil && *silent == "" {
			h.gag.but.Store(&addr)
			h.dead <- n.Name
		}
	}
}

// A host that was cut off declares the others dead and gossips that when it returns. The others can still reach
// each other, so they ignore the claim.
func TestMembershipChecksAWordOfADeath(t *testing.T) {
	b, c := startTestMember(t, "h2", 1), startTestMember(t, "h3", 1)
	if err := c.Join(t.Context(), b.Addr()); err != nil {
		t.Fatal(err)
	}
	expect(t, b, "h3", rendezvous.Registered)
	expect(t, c, "h2", rendezvous.Registered)

	logger := log.New(io.Discard, "", 0)
	d, err := openStreamLimiter("127.0.0.1", 0, logger)
	if err != nil {
		t.Fatal(err)
	}
	a := &hasty{gag: &gag{streamLimiter: d}, others: map[string]string{"h2": b.Addr(), "h3": c.Addr()}, dead: make(chan string, 1)}
	cfg := memberlist.DefaultLANConfig()
	cfg.Name, cfg.Label, cfg.Logger, cfg.Events, cfg.Transport = "h1", "j1", logger, a, a.gag
	cfg.BindAddr, cfg.AdvertisePort = "127.0.0.1", d.GetAutoBindPort()
	cfg.SecretKey = make([]byte, 32)
	cfg.SecretKey[0] = 1
	cfg.ProbeInterval, cfg.ProbeTimeout, cfg.SuspicionMult, cfg.SuspicionMaxTimeoutMult = 40*time.Millisecond, 20*time.Millisecond, 1, 1
	list, err := memberlist.Create(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = list.Shutdown() })
	if _, err := list.Join([]string{b.Addr(), c.Addr()}); err != nil {
		t.Fatal(err)
	}
	expect(t, b, "h1", rendezvous.Registered)
	expect(t, c, "h1", rendezvous.Registered)

	a.gag.but.Store(new(string))
	victim := <-a.dead
	witness := b
	if victim == "h2" {
		witness = c
	}
	for deadline := time.After(late.Bound(10 * time.Second)); ; {
		select {
		case s := <-witness.Sightings():
			if s.Host == "h1" {
				continue // h1 was silent for a while
			}
			if s.Host != victim || s.State != rendezvous.Registered {
				t.Fatalf("%s saw %s in state %d, want %s, which lives, in state %d", witness.self, s.Host, s.State, victim, rendezvous.Registered)
			}
			return
		case <-deadline:
			t.Fatalf("%s has not seen %s refute its death in time", witness.self, victim)
		}
	}
}

// far is a transport that delays packets and drops some at random.
type far struct {
	*streamLimiter
	by   time.Duration
	lose func() bool // reports whether to drop the next packet; nil drops none
}

// oneIn returns a function that is true with probability 1/n. It is safe for concurrent use.
func oneIn(t *testing.T, n int) func() bool {
	var mu sync.Mutex
	random := rand.New(testseed.Source(t))
	return func() bool {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(n) == 0
	}
}

func (f far) WriteTo(b []byte, addr string) (time.Time, error) {
	return f.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (f far) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if f.lose != nil && f.lose() {
		return time.Now(), nil
	}
	b = slices.Clone(b)
	time.AfterFunc(f.by, func() { _, _ = f.streamLimiter.WriteToAddress(b, a) }) // an error is just a lost packet
	return time.Now(), nil
}

// joinFromFar makes h2 join m over the transport f.
func joinFromFar(t *testing.T, m *Membership, f far) *memberlist.Memberlist {
	t.Helper()
	logger := log.New(io.Discard, "", 0)
	var err error
	if f.streamLimiter, err = openStreamLimiter("127.0.0.1", 0, logger); err != nil {
		t.Fatal(err)
	}
	cfg := memberlist.DefaultWANConfig()
	cfg.Name, cfg.Label, cfg.Logger, cfg.Transport = "h2", "j1", logger, f
	cfg.BindAddr, cfg.AdvertisePort = "127.0.0.1", f.streamLimiter.GetAutoBindPort()
	cfg.SecretKey = append([]byte{1}, make([]byte, 31)...)
	list, err := memberlist.Create(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := list.Join([]string{m.Addr()}); err != nil {
		t.Fatal(err)
	}
	expect(t, m, "h2", rendezvous.Registered)
	return list
}

// A host is not declared dead if its packets are delayed by 50 ms, reordered or occasionally lost.
func TestABadLinkIsNoDeath(t *testing.T) {
	testsize.Long(t)
	m := startTestMember(t, "h1", 1)
	list := joinFromFar(t, m, far{by: 50 * time.Millisecond, lose: oneIn(t, 20)})
	select {
	case s := <-m.Sightings():
		t.Errorf("%s is seen in state %d over a link that is only bad", s.Host, s.State)
	case <-time.After(5 * time.Second): // 25 probes
	}
	if err := list.Shutdown(); err != nil {
		t.Fatal(err)
	}
}

// A distant host counts as alive even if its latency exceeds the probe timeout.
func TestAFarHostAnswers(t *testing.T) {
	near := startTestMember(t, "h1", 1)
	list := joinFromFar(t, near, far{by: 150 * time.Millisecond})
	s := Sighting{Host: "h2", Addr: list.LocalNode().Address()}
	if !near.responds(t.Context(), s) {
		t.Error("a host that is far away is taken for dead")
	}
	if err := list.Shutdown(); err != nil {
		t.Fatal(err)
	}
	if near.responds(t.Context(), s) {
		t.Error("a host that is far away, and gone, answers")
	}
}
