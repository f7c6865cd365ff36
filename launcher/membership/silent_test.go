package membership

import (
	"io"
	"log"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/internal/testutil/late"
)

// hung is a gagged transport that also ignores TCP connections, although its ports stay open.
type hung struct{ *gag }

func (h hung) StreamCh() <-chan net.Conn {
	if h.but.Load() != nil {
		return nil
	}
	return h.streamLimiter.StreamCh()
}

// A host that goes silent without closing its ports is detected as quickly as one that crashes.
func TestMembershipMissesASilentHost(t *testing.T) {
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
	a := hung{&gag{streamLimiter: d}}
	cfg := memberlist.DefaultLANConfig()
	cfg.Name, cfg.Label, cfg.Logger, cfg.Transport = "h1", "j1", logger, a
	cfg.BindAddr, cfg.AdvertisePort = "127.0.0.1", d.GetAutoBindPort()
	cfg.SecretKey = make([]byte, 32)
	cfg.SecretKey[0] = 1
	list, err := memberlist.Create(cfg)
	if err != nil {
		t.Fatal(err)
	}
	over := make(chan struct{})
	var unheard sync.WaitGroup
	t.Cleanup(func() {
		_ = list.Shutdown() // blocks unless its streams are consumed
		close(over)
		unheard.Wait()
	})
	if _, err := list.Join([]string{b.Addr(), c.Addr()}); err != nil {
		t.Fatal(err)
	}
	expect(t, b, "h1", rendezvous.Registered)
	expect(t, c, "h1", rendezvous.Registered)

	began, lateness := time.Now(), late.Watch()
	a.but.Store(new(string))
	unheard.Go(func() { take(d, over) })
	expect(t, b, "h1", rendezvous.Dead)
	expect(t, c, "h1", rendezvous.Dead)
	took, by := time.Since(began), lateness()
	t.Logf("a silent host was missed after %v, on a machine that was late by %v", took, by)
	if took > late.Bound(3*time.Second)+by {
		t.Errorf("a silent host was missed after %v, want under 3 s on a machine that is late by %v", took, by)
	}
}

// take accepts streams and holds them without responding until over is closed.
func take(d *streamLimiter, over <-chan struct{}) {
	for {
		select {
		case c := <-d.StreamCh():
			defer func() { _ = c.Close() }()
		case <-over:
			return
		}
	}
}

// stoppable returns a deciding member and a function that pauses or resumes its peer h2. Like a stopped process, a
// paused h2 keeps its port open but neither sends nor responds.
func stoppable(t *testing.T) (a *Membership, still func(bool)) {
	t.Helper()
	a, still, _ = pausable(t, false)
	return a, still
}

// pausable is like stoppable, but also sets Config.Pauses and returns a function that shuts down h2.
func pausable(t *testing.T, pauses bool) (a *Membership, still func(bool), end func()) {
	t.Helper()
	logger := log.New(io.Discard, "", 0)
	d, err := openStreamLimiter("127.0.0.1", 0, logger)
	if err != nil {
		t.Fatal(err)
	}
	g := hung{&gag{streamLimiter: d}}
	cfg := memberlist.DefaultLANConfig()
	cfg.Name, cfg.Label, cfg.Logger, cfg.Transport = "h2", "j1", logger, g
	cfg.BindAddr, cfg.AdvertisePort = "127.0.0.1", d.GetAutoBindPort()
	cfg.SecretKey = append([]byte{1}, make([]byte, 31)...)
	list, err := memberlist.Create(cfg)
	if err != nil {
		t.Fatal(err)
	}
	end = sync.OnceFunc(func() {
		over := make(chan struct{})
		var unheard sync.WaitGroup
		unheard.Go(func() { take(d, over) })
		_ = list.Shutdown()
		close(over)
		unheard.Wait()
	})
	t.Cleanup(end)
	return deciderWith(t, pauses, list.LocalNode().Address()), func(on bool) {
		if on {
			g.but.Store(new(string))
		} else {
			g.but.Store(nil)
		}
	}, end
}
