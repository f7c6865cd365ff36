package membership

import (
	"errors"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/testsize"
)

// gag is a transport that sends nothing but to one address, once it is on. What comes in is
// heard.
type gag struct {
	*streamLimiter
	but atomic.Pointer[string] // nil while it is off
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
		return time.Now(), nil // lost on the way
	}
	return g.streamLimiter.WriteToAddress(b, a)
}

func (g *gag) DialAddressTimeout(a memberlist.Address, within time.Duration) (net.Conn, error) {
	if !g.sends(a.Addr) {
		return nil, errors.New("no route")
	}
	return g.streamLimiter.DialAddressTimeout(a, within)
}

// hasty is a member that takes two others for dead at once.
type hasty struct {
	gag    *gag
	others map[string]string // addresses
	dead   chan string       // the first of them
}

func (h *hasty) NotifyJoin(*memberlist.Node)   {}
func (h *hasty) NotifyUpdate(*memberlist.Node) {}

// NotifyLeave has the word get out, to the other one: it is queued already, and not sent
// before this returns. Who is said to be dead could refute it before the other has heard of it.
func (h *hasty) NotifyLeave(n *memberlist.Node) {
	for host, addr := range h.others {
		if silent := h.gag.but.Load(); host != n.Name && silent != nil && *silent == "" {
			h.gag.but.Store(&addr)
			h.dead <- n.Name
		}
	}
}

// A host that was cut off takes the others for dead, and says so when it is back. They
// answer each other, and so know better.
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
	for deadline := time.After(10 * time.Second); ; {
		select {
		case s := <-witness.Sightings():
			if s.Host == "h1" {
				continue // was silent for a while
			}
			if s.Host != victim || s.State != rendezvous.Registered {
				t.Fatalf("%s saw %s in state %d, want %s, which lives, in state %d", witness.self, s.Host, s.State, victim, rendezvous.Registered)
			}
			return
		case <-deadline:
			t.Fatalf("%s has not seen %s refute its death after 10 s", witness.self, victim)
		}
	}
}

// far is a transport whose packets arrive late, and of which one in so many is lost.
type far struct {
	*streamLimiter
	by   time.Duration
	lose int // 0: none is
}

func (f far) WriteTo(b []byte, addr string) (time.Time, error) {
	return f.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (f far) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	if f.lose > 0 && rand.IntN(f.lose) == 0 {
		return time.Now(), nil
	}
	b = slices.Clone(b)
	time.AfterFunc(f.by, func() { _, _ = f.streamLimiter.WriteToAddress(b, a) }) // or it is lost, like any packet
	return time.Now(), nil
}

// joinFromFar has h2 join, over a transport of its own.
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

// Packets that take 50 ms more, come in another order and are lost now and then are no death.
func TestABadLinkIsNoDeath(t *testing.T) {
	testsize.Long(t)
	m := startTestMember(t, "h1", 1)
	list := joinFromFar(t, m, far{by: 50 * time.Millisecond, lose: 20})
	select {
	case s := <-m.Sightings():
		t.Errorf("%s is seen in state %d over a link that is only bad", s.Host, s.State)
	case <-time.After(5 * time.Second): // 25 probes
	}
	if err := list.Shutdown(); err != nil {
		t.Fatal(err)
	}
}

// A host on another continent answers later than any probe waits. It is there all the same.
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
