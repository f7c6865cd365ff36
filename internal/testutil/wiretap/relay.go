package wiretap

import (
	"errors"
	"io"
	"net"
	"sync"
)

// A Relay is a TCP proxy to a fixed address. It propagates both clean closes and resets from one side to the other.
type Relay struct {
	to       string
	change   func(net.Conn) net.Conn
	listener net.Listener
	work     sync.WaitGroup

	mu     sync.Mutex
	closed bool
	open   map[net.Conn]bool
}

// NewRelay starts a relay that forwards connections to the given address. It wraps each accepted connection with
// the given function.
func NewRelay(to string, change func(net.Conn) net.Conn) (*Relay, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	r := &Relay{to: to, change: change, listener: l, open: map[net.Conn]bool{}}
	r.work.Go(r.accept)
	return r, nil
}

// Addr returns the address that the relay listens on.
func (r *Relay) Addr() string { return r.listener.Addr().String() }

func (r *Relay) accept() {
	for {
		c, err := r.listener.Accept()
		if err != nil {
			return
		}
		d, err := net.Dial("tcp", r.to)
		if err != nil {
			_ = c.Close()
			continue
		}
		r.work.Go(func() { r.join(c.(*net.TCPConn), d.(*net.TCPConn)) })
	}
}

// join copies data in both directions until both are finished.
func (r *Relay) join(c, d *net.TCPConn) {
	changed := r.change(c)
	r.mu.Lock()
	r.open[changed], r.open[d] = true, true
	if r.closed {
		_, _ = changed.Close(), d.Close()
	}
	r.mu.Unlock()
	pass := func(to io.Writer, from io.Reader, end *net.TCPConn) {
		if _, err := io.Copy(to, from); err == nil {
			_ = end.CloseWrite()
			return
		}
		_, _ = c.SetLinger(0), d.SetLinger(0) // reset both sides
		_, _ = changed.Close(), d.Close()
	}
	var back sync.WaitGroup
	back.Go(func() { pass(changed, d, c) })
	pass(d, changed, d)
	back.Wait()
	_, _ = changed.Close(), d.Close()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.open, changed)
	delete(r.open, d)
}

// Close closes the relay and its connections, and waits for its goroutines to exit.
func (r *Relay) Close() error {
	r.mu.Lock()
	r.closed = true
	for c := range r.open {
		_ = c.Close() // join may have closed it already
	}
	r.mu.Unlock()
	err := r.listener.Close()
	r.work.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
