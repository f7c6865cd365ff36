//go:build !train

package replica

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/gorun-ml/gorun/internal/net/pinned"
)

// maxLinks limits inbound connections from other members. Each member needs about five. At the limit, the oldest
// connection is closed, because its peer is probably long gone.
const maxLinks = 256

// stream manages a member's connections and provides them to Raft's transport.
type stream struct {
	listener *pinned.Listener
	ends     pinned.Ends
	addr     address
	route    func(string) string // nil except in tests

	ctx  context.Context // canceled by cutOff
	cut  context.CancelFunc
	over chan struct{} // closed when Raft's transport is closed
	once sync.Once

	mu       sync.Mutex
	links    map[*link]struct{} // all open connections
	accepted []*link            // inbound connections, oldest first
	handled  sync.WaitGroup     // inbound connections that Raft's transport has not closed yet
}

// address is the address at which other members reach this member.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

func newStream(l net.Listener, addr string, ends pinned.Ends, refused func(net.Addr, error)) *stream {
	s := &stream{
		listener: ends.Listen(l, refused), ends: ends, addr: address(addr),
		over: make(chan struct{}), links: map[*link]struct{}{},
	}
	s.ctx, s.cut = context.WithCancel(context.Background())
	return s
}

// Accept returns the next inbound connection from another member.
func (s *stream) Accept() (net.Conn, error) {
	c, err := s.listener.Accept()
	if err != nil {
		<-s.over // block, or Raft would call Accept in a busy loop
		return nil, err
	}
	l := &link{Conn: c, stream: s, inbound: true}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.accepted) == maxLinks {
		s.accepted[0].abort() // the connection's goroutine cleans up
		s.accepted = slices.Delete(s.accepted, 0, 1)
	}
	s.accepted = append(s.accepted, l)
	s.handled.Add(1)
	s.admit(l)
	return l, nil
}

// Dial connects to another member.
func (s *stream) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	c, err := s.dial(ctx, string(addr))
	if err != nil {
		return nil, err
	}
	l := &link{Conn: c, stream: s}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.admit(l)
	return l, nil
}

func (s *stream) dial(ctx context.Context, addr string) (*tls.Conn, error) {
	if s.route != nil {
		addr = s.route(addr)
	}
	return s.ends.Dial(ctx, addr)
}

// probe checks that the member at addr accepts connections.
func (s *stream) probe(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	stop := context.AfterFunc(s.ctx, cancel)
	defer stop()
	c, err := s.dial(ctx, addr)
	if err != nil {
		return err
	}
	return c.NetConn().Close()
}

// admit adds connection l to the set of open connections, and closes it immediately if cutOff has been called. It
// is called with mu held.
func (s *stream) admit(l *link) {
	s.links[l] = struct{}{}
	if s.ctx.Err() != nil {
		l.abort()
	}
}

// Addr returns the address at which other members reach this member.
func (s *stream) Addr() net.Addr { return s.addr }

// Close implements raft.StreamLayer. Raft's transport calls it on shutdown, and it unblocks Accept.
func (s *stream) Close() error {
	s.once.Do(func() { close(s.over) })
	return nil
}

// cutOff permanently closes all connections. Raft keeps running as if the member were partitioned.
func (s *stream) cutOff() {
	s.cut()
	_ = s.listener.Close() // at worst, the port stays open
	s.mu.Lock()
	defer s.mu.Unlock()
	for l := range s.links {
		l.abort()
	}
}

// join waits until Raft's transport, which must be closed, has released all inbound connections.
func (s *stream) join() { s.handled.Wait() }

// A link is a connection to another Raft member that limits the size of incoming messages (frames). It does so by
// counting the bytes read since the last write. Raft's transport alternates between reading and writing, so those
// bytes are one frame plus at most part of the next.
type link struct {
	net.Conn
	stream  *stream
	inbound bool // accepted rather than dialed
	unread  atomic.Int64
	once    sync.Once
}

func (l *link) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	if l.unread.Add(int64(n)) > maxFrame {
		l.abort()
		return 0, fmt.Errorf("frame of more than %d MiB from %v", maxFrame>>20, l.RemoteAddr())
	}
	if errors.Is(err, net.ErrClosed) { // closed locally, so not worth reporting
		err = io.EOF
	}
	return n, err
}

func (l *link) Write(p []byte) (int, error) {
	l.unread.Store(0)
	return l.Conn.Write(p)
}

// Close is called by Raft's transport when it releases the link.
func (l *link) Close() error {
	l.abort()
	l.once.Do(func() {
		s := l.stream
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.links, l)
		if l.inbound {
			if i := slices.Index(s.accepted, l); i >= 0 {
				s.accepted = slices.Delete(s.accepted, i, i+1)
			}
			s.handled.Done()
		}
	})
	return nil
}

// abort closes the underlying TCP connection, because a TLS close could block for 5 s.
func (l *link) abort() {
	if t, ok := l.Conn.(*tls.Conn); ok {
		_ = t.NetConn().Close() // unsent data is not needed
	}
}
