package faulty

import (
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
)

// Bytes describes the faults to inject into the bytes written to a connection. A zero field disables its fault.
// Byte positions start at 1.
type Bytes struct {
	Seed    uint64
	Pieces  int           // split reads and writes into random pieces of at most this size
	Delay   time.Duration // maximum random delay per write
	FlipAt  int64         // flip one bit of this byte
	ResetAt int64         // reset the connection before this byte
	StallAt int64         // block at this byte until the connection is closed

	// Made, if not nil, is called when a bit is flipped or the connection is reset or stalled.
	Made func()
}

// Stream returns a function that wraps a connection to inject the faults in b.
func Stream(b Bytes) func(net.Conn) net.Conn {
	return func(c net.Conn) net.Conn { return &stream{Conn: c, plan: b, ended: make(chan struct{})} }
}

type stream struct {
	net.Conn
	plan        Bytes
	written     int64
	reads, puts uint64
	delay       *time.Timer
	end         sync.Once
	ended       chan struct{}
}

func (s *stream) piece(n uint64, p []byte) []byte {
	if s.plan.Pieces == 0 {
		return p
	}
	return p[:min(len(p), 1+int(mix(s.plan.Seed^n)%uint64(s.plan.Pieces)))]
}

func (s *stream) Read(p []byte) (int, error) {
	s.reads++
	return s.Conn.Read(s.piece(s.reads, p))
}

func (s *stream) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		var wrote int
		s.puts++
		wrote, err = s.put(s.piece(s.puts, p[n:]))
		n += wrote
	}
	return n, err
}

// put writes p to the connection, stopping before the byte at which the next fault is due. If a fault is due at p's
// first byte, put injects it.
func (s *stream) put(p []byte) (int, error) {
	s.hold()
	first := s.written + 1
	upTo := func(at int64) {
		if at > first && at < first+int64(len(p)) {
			p = p[:at-first]
		}
	}
	upTo(s.plan.FlipAt)
	upTo(s.plan.ResetAt)
	upTo(s.plan.StallAt)
	if s.plan.Made != nil && (first == s.plan.FlipAt || first == s.plan.ResetAt || first == s.plan.StallAt) {
		s.plan.Made()
	}
	switch first {
	case s.plan.FlipAt:
		p = []byte{p[0] ^ 1<<(mix(s.plan.Seed)%8)}
	case s.plan.ResetAt:
		if c, ok := s.Conn.(*net.TCPConn); ok {
			c.SetLinger(0)
		}
		s.Close()
		return 0, fmt.Errorf("injected: %w", syscall.ECONNRESET)
	case s.plan.StallAt:
		<-s.ended
		return 0, net.ErrClosed
	}
	n, err := s.Conn.Write(p)
	s.written += int64(n)
	return n, err
}

// hold sleeps for the injected delay or until the connection is closed.
func (s *stream) hold() {
	if s.plan.Delay == 0 {
		return
	}
	d := time.Duration(mix(s.plan.Seed+s.puts) % uint64(s.plan.Delay))
	if s.delay == nil {
		s.delay = time.NewTimer(d)
	} else {
		s.delay.Reset(d)
	}
	select {
	case <-s.delay.C:
	case <-s.ended:
	}
}

// SetDeadline also ends a stall, because transports set deadlines to interrupt blocked calls.
func (s *stream) SetDeadline(t time.Time) error {
	s.end.Do(func() { close(s.ended) })
	return s.Conn.SetDeadline(t)
}

func (s *stream) Close() error {
	s.end.Do(func() { close(s.ended) })
	return s.Conn.Close()
}
