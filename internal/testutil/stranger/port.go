// Package stranger is a hostile test client. It checks that a listener withstands unauthenticated peers, and is
// used by the tests of every gorun server.
package stranger

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/late"
	"github.com/gorun-ml/gorun/internal/testutil/testseed"
)

// A Port describes the listener under test. The listener must run in this process, because its resource usage is
// measured here.
type Port struct {
	Addr string // TCP, host:port
	// Member connects to addr as a legitimate client, checks that it is served, and disconnects cleanly. It is
	// called before, during and after the attacks.
	Member func(addr string) error
	// Patience is the longest that the server may keep an unauthenticated connection open.
	Patience time.Duration
	// Openings are valid prefixes of a legitimate client's traffic. The tests follow them with random bytes or with
	// silence.
	Openings [][]byte
	// Claims are message headers that announce a very large payload. The tests send part of that payload.
	Claims [][]byte
	// Memory is the number of bytes of heap that all unauthenticated connections together may use.
	Memory uint64
	// Replayed checks the server's response to a replay of a legitimate client's traffic. If it is nil, any
	// response is accepted.
	Replayed func(answer []byte) error
}

const (
	crowd    = 1000
	slack    = 10 * time.Second // allowance for a busy machine
	sendMost = 32 << 20
)

// Attack runs all attacks against p. It fails the test if a legitimate client is not served, an unauthenticated
// connection stays open, or resources leak.
func Attack(t *testing.T, p Port) {
	p.member(t, "at first")
	before := measure(t)
	t.Run("random bytes", p.noise)
	t.Run("claims of many bytes", p.claims)
	t.Run("replayed traffic", p.replay)
	t.Run("slow-loris", p.drip)
	t.Run("1,000 connections", p.crowd)
	p.member(t, "at last")
	before.awaitBaseline(t)
}

func (p Port) member(t *testing.T, when string) {
	t.Helper()
	if err := p.Member(p.Addr); err != nil {
		t.Errorf("legitimate client %s: %v", when, err)
	}
}

func (p Port) dial(t *testing.T) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", p.Addr)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// closed waits until the server closes the connection, and returns the data that the server sent.
func (p Port) closed(t *testing.T, c net.Conn) []byte {
	t.Helper()
	bound := late.Bound(p.Patience + slack)
	_ = c.SetReadDeadline(time.Now().Add(bound))
	said, err := io.ReadAll(c)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("an unauthenticated client is still connected after %v", bound)
	}
	_ = c.Close()
	return said
}

func (p Port) noise(t *testing.T) {
	random := testseed.Source(t)
	for n := range 64 {
		c := p.dial(t)
		if n > 0 && len(p.Openings) > 0 {
			_, _ = c.Write(p.Openings[n%len(p.Openings)]) // the server may already have closed the connection
		}
		noise := make([]byte, 1<<(n%14))
		_, _ = random.Read(noise) // never fails
		_, _ = c.Write(noise)
		_ = c.(*net.TCPConn).CloseWrite()
		p.closed(t, c)
	}
	p.member(t, "after noise")
}

func (p Port) claims(t *testing.T) {
	most := p.peakHeap(func() {
		var all sync.WaitGroup
		defer all.Wait()
		for range 16 {
			for _, claim := range p.Claims {
				c := p.dial(t)
				all.Go(func() {
					_, err := c.Write(claim)
					chunk := make([]byte, 64<<10)
					_ = c.SetWriteDeadline(time.Now().Add(p.Patience + slack))
					for sent := 0; err == nil && sent < sendMost; sent += len(chunk) {
						_, err = c.Write(chunk)
					}
					p.closed(t, c)
				})
			}
		}
	})
	t.Logf("%d KiB at most", most>>10)
	if most > p.Memory {
		t.Errorf("unauthenticated clients used %d KiB, want at most %d", most>>10, p.Memory>>10)
	}
	p.member(t, "after claims")
}

// replay records a legitimate client's traffic and sends it to the server again.
func (p Port) replay(t *testing.T) {
	words, err := record(p.Addr, p.Member)
	if err != nil {
		t.Fatalf("recording a legitimate client: %v", err)
	}
	for _, w := range words {
		c := p.dial(t)
		_, _ = c.Write(w) // the server may already have closed the connection
		_ = c.(*net.TCPConn).CloseWrite()
		answer := p.closed(t, c)
		if p.Replayed == nil {
			continue
		}
		if err := p.Replayed(answer); err != nil {
			t.Errorf("replaying a legitimate client's traffic: %v", err)
		}
	}
	p.member(t, "after a replay")
}

// drip runs a slowloris test against the listener. It sends one byte at a time, so the connection is never idle,
// and expects the server to disconnect.
func (p Port) drip(t *testing.T) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, opening := range append([][]byte{{0}}, p.Openings...) {
		c := p.dial(t)
		all.Go(func() { p.dripInto(t, c, opening) })
	}
}

func (p Port) dripInto(t *testing.T, c net.Conn, opening []byte) {
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		_, _ = io.Copy(io.Discard, c) // until the server disconnects
	}()
	defer func() {
		_ = c.Close() // unblocks the reader
		<-gone
	}()
	began, bound := time.Now(), late.Bound(p.Patience+slack)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for i := 0; time.Since(began) < bound; i++ {
		select {
		case <-tick.C:
			_, _ = c.Write(opening[i%len(opening) : i%len(opening)+1]) // the server may already have closed the connection
		case <-gone:
			t.Logf("disconnected after %v", time.Since(began).Round(time.Millisecond))
			return
		}
	}
	t.Errorf("an unauthenticated client that sends one byte of %.20q at a time is still connected after %v", opening, bound)
}

func (p Port) crowd(t *testing.T) {
	var all []net.Conn
	most := p.peakHeap(func() {
		for n := range crowd {
			c := p.dial(t)
			all = append(all, c)
			if len(p.Openings) > 0 && n%2 == 1 {
				_, _ = c.Write(p.Openings[n%len(p.Openings)])
			}
		}
		p.member(t, fmt.Sprintf("among %d unauthenticated clients", crowd))
	})
	for _, c := range all {
		p.closed(t, c)
	}
	t.Logf("%d KiB at most", most>>10)
	if most > p.Memory {
		t.Errorf("%d unauthenticated clients used %d KiB, want at most %d", crowd, most>>10, p.Memory>>10)
	}
}

// record runs a legitimate client through a proxy, and returns the bytes that it sent on each connection.
func record(addr string, member func(addr string) error) ([][]byte, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var words []*bytes.Buffer
	var busy sync.WaitGroup
	busy.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			said := &bytes.Buffer{}
			mu.Lock()
			words = append(words, said)
			mu.Unlock()
			busy.Go(func() { relay(c, addr, said) })
		}
	})
	err = member(ln.Addr().String())
	_ = ln.Close() // stops the accept loop
	busy.Wait()
	var all [][]byte
	for _, w := range words {
		all = append(all, w.Bytes())
	}
	return all, err
}

// relay forwards a connection until both sides have closed it.
func relay(c net.Conn, addr string, said *bytes.Buffer) {
	defer func() { _ = c.Close() }() // everything has been forwarded
	far, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.Copy(c, far)
		_ = c.(*net.TCPConn).CloseWrite()
	})
	_, _ = io.Copy(io.MultiWriter(far, said), c)
	_ = far.(*net.TCPConn).CloseWrite()
	back.Wait()
	_ = far.Close() // everything has been forwarded
}
