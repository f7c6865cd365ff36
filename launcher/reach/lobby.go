package reach

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	mostRefusals = 64              // that are told; a node that is refused may come again and again
	partWithin   = 5 * time.Second // for nodes to have heard of the job's end
)

// isNodeName finds what NodeName makes.
var isNodeName = regexp.MustCompile(`^node-[0-9]{1,6}$`)

// Lobby is where the other nodes arrive on node 0, and stay for as long as the job runs.
type Lobby struct {
	Arrival
	listener net.Listener
	life     context.Context // ends with Close
	end      context.CancelFunc
	running  sync.WaitGroup
	claims   sync.Map // what strangers call themselves, by address

	mu      sync.Mutex
	nodes   map[int]*guest
	changed chan struct{}   // closed when nodes does, or one of them
	told    map[string]bool // refusals
	addr    string          // of this host, by which a node has reached it
	over    *message        // nil while the job runs
}

// guest is a node that has arrived. The lobby's lock guards it.
type guest struct {
	*link
	cores   int
	leaving bool
	agent   *Remote // nil while it has none
}

// Listen opens the lobby, on one address of this host or, with "", on all.
func (a Arrival) Listen(bind string) (*Lobby, error) {
	raw, err := net.Listen("tcp", net.JoinHostPort(bind, strconv.Itoa(a.Nodes.Port)))
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, &words.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf(
			"node-0: port %d is in use, maybe by another job of this name: name another on all nodes, by GORUN_FIRST_NODE=%s:PORT", a.Nodes.Port, a.Nodes.First)}
	case err != nil:
		return nil, &words.Refusal{Status: control.StatusNoHost, Text: "node-0: " + err.Error()}
	}
	l := &Lobby{Arrival: a, nodes: map[int]*guest{}, changed: make(chan struct{}), told: map[string]bool{}}
	l.life, l.end = context.WithCancel(context.Background())
	ends := a.ends()
	ends.Server.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if isNodeName.MatchString(h.ServerName) {
			l.claims.Store(h.Conn.RemoteAddr().String(), h.ServerName)
		}
		return nil, nil
	}
	l.listener = ends.Listen(raw, l.stranger)
	l.running.Go(func() {
		for {
			c, err := l.listener.Accept()
			if err != nil {
				return // it was closed
			}
			l.claims.Delete(c.RemoteAddr().String())
			l.running.Go(func() { l.serve(newLink(c)) })
		}
	})
	return l, nil
}

// stranger tells of a node that has found another key here. Who is no node, such as a probe, is no news.
func (l *Lobby) stranger(from net.Addr, why error) {
	name, claimed := l.claims.LoadAndDelete(from.String())
	if alert := (*net.OpError)(nil); claimed && errors.As(why, &alert) && alert.Op == "remote error" {
		l.refused(fmt.Sprint(name), from, otherKey)
	}
}

// refused says once why a node is not let in.
func (l *Lobby) refused(name string, from net.Addr, why string) {
	line := fmt.Sprintf("%s at %s is refused: %s", name, hostOf(from), why)
	l.mu.Lock()
	news := !l.told[line] && len(l.told) < mostRefusals
	if news {
		l.told[line] = true
	}
	l.mu.Unlock()
	if news {
		l.Warn(line)
	}
}

func hostOf(addr net.Addr) string {
	host, _, _ := net.SplitHostPort(addr.String()) // it is one of TCP
	return host
}

// serve keeps a node until its connection ends.
func (l *Lobby) serve(c *link) {
	hangUp := func() { _ = c.Close() } // all is said
	defer hangUp()
	defer context.AfterFunc(l.life, hangUp)()
	m, err := c.first()
	if err != nil || m.Kind != kindHello {
		return
	}
	h := m.Hello
	if r := l.hello().refuses(h); r != nil {
		l.refused(NodeName(h.Node), c.RemoteAddr(), r.Text)
		c.send(message{Kind: kindRefused, Status: r.Status, Text: r.Text})
		return
	}
	g := &guest{link: c, cores: h.Cores}
	if !l.admit(h.Node, g) {
		return
	}
	if h.Setup != l.hello().Setup {
		l.Warn(NodeName(h.Node) + " was started with another working directory, -x, --output or PYTHON_EXEC: its ranks get those of node-0")
	}
	for err == nil {
		if m, err = c.receive(); err == nil {
			l.hear(h.Node, g, m)
		}
	}
	l.change(func() {
		delete(l.nodes, h.Node)
		g.lose(errors.New("its connection has ended"))
	})
}

// admit answers a node's hello, and says whether it stays.
func (l *Lobby) admit(index int, g *guest) (stays bool) {
	l.change(func() { // the answer is sent before any other message can be, and fits into the socket
		switch other := l.nodes[index]; {
		case l.over != nil:
			g.send(*l.over)
		case other != nil:
			g.send(message{Kind: kindBusy, Text: fmt.Sprintf("it has a %s already, at %s", NodeName(index), hostOf(other.RemoteAddr()))})
		default:
			l.nodes[index], l.addr, stays = g, hostOf(g.LocalAddr()), true
			g.send(message{Kind: kindWelcome})
		}
	})
	return stays
}

// hear takes in what a node says.
func (l *Lobby) hear(index int, g *guest, m message) {
	l.change(func() {
		switch m.Kind {
		case kindLeaving:
			g.leaving = true
		case kindReady:
			if g.agent != nil {
				g.agent.isReady()
			}
		case kindEnded:
			g.lose(&Failure{Host: NodeName(index), Status: m.Status, Text: words.Line(m.Text)})
		}
	})
}

// change calls f under the lock, and wakes who waits for nodes.
func (l *Lobby) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
	close(l.changed)
	l.changed = make(chan struct{})
}

// Addr is the address by which nodes reach this host; "" if none has.
func (l *Lobby) Addr() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.addr
}

// End has all nodes end with the job's status, and closes the lobby. why may be empty.
func (l *Lobby) End(status int, why string) {
	over := message{Kind: kindOver, Status: status, Text: why}
	var telling sync.WaitGroup
	l.change(func() {
		l.over = &over
		for _, g := range l.nodes {
			telling.Go(func() { g.send(over) })
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), partWithin)
	defer cancel()
	_ = l.until(ctx, func() bool { return len(l.nodes) == 0 }) // who is left finds node 0 gone
	l.Close()
	telling.Wait()
}

// Close hangs up on all nodes, which then wait for node 0 to return.
func (l *Lobby) Close() {
	l.end()
	_ = l.listener.Close() // nobody is let in any more
	l.running.Wait()
}

// until returns when done, which is called under the lock, or ctx is.
func (l *Lobby) until(ctx context.Context, done func() bool) error {
	for {
		l.mu.Lock()
		is, changed := done(), l.changed
		l.mu.Unlock()
		if is {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
