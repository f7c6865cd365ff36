package pinned

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/gate"
)

const (
	maxUnauthenticated = 64              // limit on unauthenticated connections
	handshakeBound     = 2 * time.Second // time that a peer has to authenticate
	acceptPause        = 50 * time.Millisecond
)

// keepAlive detects a peer that has silently disappeared in about 3.5 s.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: time.Second, Count: 3}

// A Listener is a net.Listener that returns only connections whose peers have proved that they hold the shared key. It
// allows 64 unauthenticated connections at a time, for 2 s each. At the limit, it evicts the oldest one. A
// legitimate peer authenticates within milliseconds, so a flood of idle connections cannot lock it out.
type Listener struct {
	net.Listener
	server  *tls.Config
	refused func(net.Addr, error)

	ctx      context.Context // canceled when the listener closes
	end      context.CancelFunc
	admitted chan net.Conn
	running  sync.WaitGroup

	gate gate.Gate
}

// Listen wraps l and takes ownership of it. The connections that the result accepts are of type *tls.Conn and have
// completed their handshake. If refused is not nil, it is called, possibly concurrently, for each rejected
// connection.
func (e Ends) Listen(l net.Listener, refused func(addr net.Addr, why error)) *Listener {
	if refused == nil {
		refused = func(net.Addr, error) {}
	}
	p := &Listener{Listener: l, server: e.Server, refused: refused, admitted: make(chan net.Conn), gate: gate.Gate{Strangers: maxUnauthenticated}}
	p.ctx, p.end = context.WithCancel(context.Background())
	p.running.Go(p.accept)
	return p
}

// Accept returns the next connection whose peer has proved, in a TLS handshake, that it holds the shared key.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.admitted:
		return c, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close closes the listener and all connections that Accept has not returned, and waits for its goroutines to exit.
func (l *Listener) Close() error {
	l.end()
	err := l.Listener.Close()
	l.running.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// accept accepts connections until the listener is closed.
func (l *Listener) accept() {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			if l.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				l.end()
				return
			}
			pause := time.NewTimer(acceptPause) // out of descriptors, or the connection was aborted
			select {
			case <-pause.C:
			case <-l.ctx.Done():
			}
			pause.Stop()
			continue
		}
		l.gate.Enter(c)
		l.running.Go(func() {
			t, err := l.admit(c)
			if !l.gate.Prove(c, err == nil) {
				_ = c.Close()
				if l.ctx.Err() == nil {
					l.refused(c.RemoteAddr(), err)
				}
				return
			}
			select {
			case l.admitted <- t:
			case <-l.ctx.Done():
				_ = c.Close()
			}
		})
	}
}

// admit runs the TLS handshake, with a timeout.
func (l *Listener) admit(c net.Conn) (*tls.Conn, error) {
	if t, ok := c.(*net.TCPConn); ok {
		if err := t.SetKeepAliveConfig(keepAlive); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeoutCause(l.ctx, handshakeBound,
		fmt.Errorf("the peer did not authenticate within %v", handshakeBound))
	defer cancel()
	t := tls.Server(c, l.server)
	if err := t.HandshakeContext(ctx); err != nil {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
		}
		return nil, err
	}
	if p := t.ConnectionState().NegotiatedProtocol; !slices.Contains(l.server.NextProtos, p) {
		return nil, fmt.Errorf("the peer uses protocol %q, not %s", p, l.server.NextProtos[0])
	}
	return t, nil
}

// Dial connects to a [Listener] that has the same key.
func (e Ends) Dial(ctx context.Context, addr string) (*tls.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive}
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	t := tls.Client(c, e.Client)
	if err := t.HandshakeContext(ctx); err != nil {
		_ = c.Close()
		return nil, err
	}
	return t, nil
}
