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
	"github.com/gorun-ml/gorun/internal/net/keepalive"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	maxRefusals = 64              // maximum distinct rejections to log; a rejected node may retry repeatedly
	partWithin  = 5 * time.Second // time for nodes to disconnect after the job ends
)

// isNodeName matches the names that NodeName returns.
var isNodeName = regexp.MustCompile(`^node-[0-9]{1,6}$`)

// A Lobby is the rendezvous listener on node 0. The other nodes connect to it and stay connected while the job
// runs.
type Lobby struct {
	Arrival
	listener net.Listener
	life     context.Context // canceled by Close
	end      context.CancelFunc
	running  sync.WaitGroup
	claims   sync.Map // node names claimed by unauthenticated peers, by address

	mu      sync.Mutex
	nodes   map[int]*connectedNode
	changed chan struct{}   // closed when nodes or one of its entries changes
	logged  map[string]bool // rejections already logged
	addr    string          // local address at which a node has connected
	over    *message        // nil while the job runs
}

// A connectedNode is a node that the Lobby has admitted. It is guarded by the Lobby's mu.
type connectedNode struct {
	*link
	cores   int
	leaving bool
	agent   *Remote // nil while the node runs no agent
}

// Listen starts node 0's rendezvous listener, to which the other nodes connect. It listens on the local address
// bind, or on all addresses if bind is "".
func (a Arrival) Listen(bind string) (*Lobby, error) {
	raw, err := net.Listen("tcp", net.JoinHostPort(bind, strconv.Itoa(a.Nodes.Port)))
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, &words.Refusal{Status: control.StatusNoHost, Text: fmt.Sprintf(
			"node-0: port %d is in use, maybe by another job with this name: wait for it to exit, or choose another port on all nodes "+
				"with --master-port or GORUN_FIRST_NODE=%s:PORT",
			a.Nodes.Port, a.Nodes.First)}
	case err != nil:
		return nil, &words.Refusal{Status: control.StatusNoHost, Text: "node-0: " + err.Error()}
	}
	l := &Lobby{Arrival: a, nodes: map[int]*connectedNode{}, changed: make(chan struct{}), logged: map[string]bool{}}
	l.life, l.end = context.WithCancel(context.Background())
	ends := a.ends()
	ends.Server.GetConfigForClient = func(h *tls.ClientHelloInfo) (*tls.Config, error) {
		if isNodeName.MatchString(h.ServerName) {
			l.claims.Store(h.Conn.RemoteAddr().String(), h.ServerName)
		}
		return nil, nil
	}
	l.listener = ends.Listen(raw, l.handshakeFailed)
	l.running.Go(func() {
		for {
			c, err := l.listener.Accept()
			if err != nil {
				return // the listener was closed
			}
			l.claims.Delete(c.RemoteAddr().String())
			l.running.Go(func() { l.serve(newLink(c)) })
		}
	})
	return l, nil
}

// handshakeFailed logs a node whose key differs. It ignores peers that are not nodes, such as health probes.
func (l *Lobby) handshakeFailed(from net.Addr, why error) {
	name, claimed := l.claims.LoadAndDelete(from.String())
	if alert := (*net.OpError)(nil); claimed && errors.As(why, &alert) && alert.Op == "remote error" {
		l.refused(fmt.Sprint(name), from, otherKey)
	}
}

// refused logs why a node was rejected, once per distinct message.
func (l *Lobby) refused(name string, from net.Addr, why string) {
	line := fmt.Sprintf("%s at %s was rejected: %s", name, hostOf(from), why)
	l.mu.Lock()
	news := !l.logged[line] && len(l.logged) < maxRefusals
	if news {
		l.logged[line] = true
	}
	l.mu.Unlock()
	if news {
		l.Warn(line)
	}
}

func hostOf(addr net.Addr) string {
	host, _, _ := net.SplitHostPort(addr.String()) // a TCP address is always valid
	return host
}

// serve handles a node's connection until it ends.
func (l *Lobby) serve(c *link) {
	hangUp := func() { _ = c.Close() } // the exchange is over
	defer hangUp()
	defer context.AfterFunc(l.life, hangUp)()
	keepalive.Set(c.Conn, keepalive.Short)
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
	g := &connectedNode{link: c, cores: h.Cores}
	if !l.admit(h.Node, g) {
		return
	}
	if h.Setup != l.hello().Setup {
		l.Warn(NodeName(h.Node) + " was started with a different working directory, -x, --output or PYTHON_EXEC: its ranks use node-0's settings")
	}
	for err == nil {
		if m, err = c.receive(); err == nil {
			l.handle(h.Node, g, m)
		}
	}
	l.change(func() {
		delete(l.nodes, h.Node)
		g.lose(errors.New("its connection was closed"))
	})
}

// admit responds to a node's hello, and reports whether the node was admitted.
func (l *Lobby) admit(index int, g *connectedNode) (stays bool) {
	l.change(func() { // send under the lock, so that the response is the first message; it fits in the socket buffer
		switch other := l.nodes[index]; {
		case l.over != nil:
			g.send(*l.over)
		case other != nil:
			keepalive.Set(other.Conn, keepalive.Short) // the platform has replaced that node, so its silence is final
			g.send(message{Kind: kindBusy, Text: fmt.Sprintf("%s is already connected from %s", NodeName(index), hostOf(other.RemoteAddr()))})
		default:
			l.nodes[index], l.addr, stays = g, hostOf(g.LocalAddr()), true
			g.send(message{Kind: kindWelcome})
		}
	})
	return stays
}

// handle processes a message from a node.
func (l *Lobby) handle(index int, g *connectedNode, m message) {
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

// change calls f with the lock held, and wakes the goroutines that wait for node changes.
func (l *Lobby) change(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
	close(l.changed)
	l.changed = make(chan struct{})
}

// Addr returns the local address at which nodes have connected, or "" if none has.
func (l *Lobby) Addr() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.addr
}

// End tells all nodes to exit with the job's status, and closes the Lobby. why may be empty.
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
	_ = l.until(ctx, func() bool { return len(l.nodes) == 0 }) // remaining nodes will see the connection close
	l.Close()
	telling.Wait()
}

// Close disconnects all nodes, which then wait for node 0 to return.
func (l *Lobby) Close() {
	l.end()
	_ = l.listener.Close() // stop accepting nodes
	l.running.Wait()
}

// until blocks until done returns true or ctx is done. It calls done with the lock held.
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
