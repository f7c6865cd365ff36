package server

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A connLimiter is a listener that limits the number of open connections without locking out new clients. At the
// limit, it closes the connection that has been idle for longest. A real client needs only a few milliseconds to
// send its request, so neither idle clients nor partial requests can keep it out. Once a request has been read in
// full, its connection is busy and is not closed until the response is sent.
type connLimiter struct {
	net.Listener
	most int // connection limit; spare connections beyond it are for health checks

	clock  atomic.Int64 // logical clock that ticks on all client activity
	busy   atomic.Int64 // number of busy connections
	ending atomic.Bool

	mu    sync.Mutex
	conns map[*clientConn]struct{}
	left  chan struct{} // signals that a connection has closed
}

// spare is the number of connections that a connLimiter accepts beyond its limit when all others are busy, so that
// health checks still get through.
const spare = 64

var errTooManyClients = errors.New("too many clients are being served: try again later")

func newConnLimiter(l net.Listener, most int) *connLimiter {
	return &connLimiter{Listener: l, most: most, conns: make(map[*clientConn]struct{}), left: make(chan struct{}, 1)}
}

// A clientConn is a connection accepted by a connLimiter.
type clientConn struct {
	net.Conn
	of       *connLimiter
	accepted time.Time
	state    atomic.Int32 // an http.ConnState
	last     atomic.Int64 // connLimiter.clock at the last read or response
	// requests counts the requests that are fully read but not yet answered. When the limiter closes the connection
	// to make room, it stores the negative constant evicted here.
	requests atomic.Int64
}

const evicted = -1 << 32

// Accept returns the next connection. At the limit, it evicts an idle connection to make room.
func (c *connLimiter) Accept() (net.Conn, error) {
	for {
		conn, err := c.Listener.Accept()
		switch {
		case c.ending.Load() && errors.Is(err, os.ErrDeadlineExceeded):
			if !c.linger() {
				return nil, net.ErrClosed
			}
			continue
		case errors.Is(err, syscall.EMFILE): // the file descriptor limit is lower than the connection limit
			c.evict()
			return nil, err // the caller retries shortly
		case err != nil:
			return nil, err
		}
		g := &clientConn{Conn: conn, of: c, accepted: time.Now()}
		g.touch()
		if c.enter(g) {
			return g, nil
		}
		conn.Close() // all connections are busy, including the spares; this is temporary
	}
}

// enter registers the new connection g, closing an idle one if the limit has been reached. It reports false if
// there is no room.
func (c *connLimiter) enter(g *clientConn) bool {
	c.mu.Lock()
	n := len(c.conns)
	c.mu.Unlock()
	if n >= c.most && !c.evict() && n >= c.most+spare {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns[g] = struct{}{}
	return true
}

// evict closes the connection that has been idle for longest. It returns false if all connections are busy.
func (c *connLimiter) evict() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		var silent *clientConn
		for g := range c.conns {
			if g.requests.Load() == 0 && (silent == nil || g.last.Load() < silent.last.Load()) {
				silent = g
			}
		}
		if silent == nil {
			return false
		}
		if silent.requests.CompareAndSwap(0, evicted) { // fails if a request has just arrived
			delete(c.conns, silent)
			silent.Conn.Close() // unblocks the reader
			return true
		}
	}
}

func (g *clientConn) touch() { g.last.Store(g.of.clock.Add(1)) }

// Read reads from the connection and records the activity.
func (g *clientConn) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	if n > 0 {
		g.touch()
	}
	return n, err
}

// Close closes the connection and removes it from the limiter.
func (g *clientConn) Close() error {
	g.of.mu.Lock()
	delete(g.of.conns, g)
	g.of.mu.Unlock()
	select {
	case g.of.left <- struct{}{}:
	default:
	}
	return g.Conn.Close()
}

// markBusy keeps the connection limiter from closing this connection until done is called. Call it once a request
// is fully read.
func (g *clientConn) markBusy() (done func(), err error) {
	if g == nil { // not accepted by a connLimiter
		return func() {}, nil
	}
	n := g.requests.Add(1)
	done = func() {
		g.touch()
		if g.requests.Add(-1) == 0 {
			g.of.busy.Add(-1)
		}
	}
	if n < 1 {
		return func() {}, errTooManyClients // already evicted, so the client will not see this error
	}
	if n == 1 && g.of.busy.Add(1) > int64(g.of.most) {
		done()
		return func() {}, errTooManyClients
	}
	return done, nil
}

// Listen listens on a TCP address, with Multipath TCP disabled. Use it instead of net.Listen, which enables that.
// During shutdown, Serve blocks new connections with a socket filter, which a Multipath TCP listener does not
// support. Without the filter, a client is occasionally dropped.
func Listen(ctx context.Context, address string) (net.Listener, error) {
	var plain net.ListenConfig
	plain.SetMultipathTCP(false)
	return plain.Listen(ctx, "tcp", address)
}

// lingerTime is how long Accept waits, during shutdown, for TCP handshakes that are already in progress.
const lingerTime = 100 * time.Millisecond

// end begins the listener's shutdown: Accept returns the connections that are already established, and then fails.
// Once the kernel has completed a handshake, the client may send its request, which would be lost if the listener
// were simply closed.
func (c *connLimiter) end() {
	c.ending.Store(true)
	l, ok := c.Listener.(*net.TCPListener)
	if ok {
		refuse(l)
		ok = l.SetDeadline(time.Now().Add(lingerTime)) == nil
	}
	if !ok {
		c.Listener.Close()
	}
}

// linger reports whether connections are still waiting to be accepted during shutdown, as can happen on a busy
// machine. If so, it extends the listener's deadline.
func (c *connLimiter) linger() bool {
	l, ok := c.Listener.(*net.TCPListener)
	return ok && waiting(l) && l.SetDeadline(time.Now().Add(lingerTime)) == nil
}

// firstRequestWait is how long, during shutdown, a new connection may take to send its first request.
const firstRequestWait = time.Second

// drain waits until all pending requests have been answered. It is called after the last Accept.
// http.Server.Shutdown alone would drop a request that is being read at that moment.
func (c *connLimiter) drain(ctx context.Context) {
	for c.asked() {
		select {
		case <-ctx.Done():
			return
		case <-c.left:
		case <-time.After(lingerTime): // a new connection may have exceeded firstRequestWait
		}
	}
}

func (c *connLimiter) asked() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for g := range c.conns {
		switch http.ConnState(g.state.Load()) {
		case http.StateActive:
			return true
		case http.StateNew:
			if time.Since(g.accepted) < firstRequestWait {
				return true
			}
		}
	}
	return false
}

// trackState is the http.Server.ConnState hook. It records the connection's state.
func trackState(c net.Conn, state http.ConnState) {
	if g := clientConnOf(c); g != nil {
		g.state.Store(int32(state))
	}
}

type connKey struct{}

// withConn is the http.Server.ConnContext hook. It stores the connection in the context.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, clientConnOf(c))
}

// connFrom returns the connection on which a request arrived, or nil if it is unknown.
func connFrom(ctx context.Context) *clientConn {
	g, _ := ctx.Value(connKey{}).(*clientConn)
	return g
}

func clientConnOf(c net.Conn) *clientConn {
	if secured, ok := c.(*tls.Conn); ok {
		c = secured.NetConn()
	}
	g, _ := c.(*clientConn)
	return g
}
