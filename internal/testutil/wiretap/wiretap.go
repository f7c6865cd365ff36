// Package wiretap provides TCP proxies for tests, to inspect traffic and to inject faults.
package wiretap

import (
	"bytes"
	"net"
	"sync"
)

// A Tap is a relay that records all traffic.
type Tap struct {
	*Relay
	mu    sync.Mutex
	heard []*bytes.Buffer // one per connection and direction
}

// Listen starts a Tap that forwards connections to the given address and records their traffic.
func Listen(to string) (*Tap, error) {
	t := new(Tap)
	var err error
	t.Relay, err = NewRelay(to, func(c net.Conn) net.Conn { return tappedConn{c, t.newRecorder(), t.newRecorder()} })
	if err != nil {
		return nil, err
	}
	return t, nil
}

// tappedConn is a connection that records both directions.
type tappedConn struct {
	net.Conn
	in, out recorder
}

func (e tappedConn) Read(p []byte) (int, error) {
	n, err := e.Conn.Read(p)
	e.in.keep(p[:n])
	return n, err
}

func (e tappedConn) Write(p []byte) (int, error) {
	e.out.keep(p)
	return e.Conn.Write(p)
}

// A recorder stores the traffic of one direction.
type recorder struct {
	t *Tap
	b *bytes.Buffer
}

func (t *Tap) newRecorder() recorder {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := new(bytes.Buffer)
	t.heard = append(t.heard, b)
	return recorder{t, b}
}

func (e recorder) keep(p []byte) {
	e.t.mu.Lock()
	defer e.t.mu.Unlock()
	e.b.Write(p)
}

// Heard reports whether p appears contiguously in the traffic of any connection.
func (t *Tap) Heard(p []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, b := range t.heard {
		if bytes.Contains(b.Bytes(), p) {
			return true
		}
	}
	return false
}

// Bytes returns the total number of bytes recorded.
func (t *Tap) Bytes() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, b := range t.heard {
		n += b.Len()
	}
	return n
}
