package address

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	firstPause    = 25 * time.Millisecond  // between two attempts; it doubles
	longestPause  = 400 * time.Millisecond // hundreds of nodes may ask one name server
	attemptWithin = 5 * time.Second
	hostsFile     = "/etc/hosts"
)

// ErrNoAnswer means that no attempt to connect had come to an end.
var ErrNoAnswer = errors.New("no answer")

// Await connects to HOST:PORT as soon as its name resolves and somebody listens there. Attempts overlap,
// so that one that gets no answer doesn't hold up the next. When ctx ends it says why the last has failed.
func Await(ctx context.Context, d net.Dialer, addr string) (net.Conn, error) {
	return await(ctx, func(ctx context.Context) (net.Conn, error) {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		own := d
		own.Resolver = new(net.Resolver) // a shared one has all attempts wait for the first question
		return Dial(ctx, own, net.JoinHostPort(fresh(host), port))
	})
}

func await(ctx context.Context, attempt func(context.Context) (net.Conn, error)) (net.Conn, error) {
	var attempts sync.WaitGroup
	defer attempts.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results, last := make(chan result), ErrNoAnswer
	next := time.NewTimer(0)
	defer next.Stop()
	for pause := firstPause; ; {
		select {
		case <-next.C:
			attempts.Go(func() {
				within, cancel := context.WithTimeout(ctx, attemptWithin)
				defer cancel()
				c, err := attempt(within)
				select {
				case results <- result{c, err}:
				case <-ctx.Done():
					if err == nil {
						_ = c.Close() // another was faster
					}
				}
			})
			next.Reset(pause)
			pause = min(2*pause, longestPause)
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			if ctx.Err() == nil {
				last = r.err
			}
		case <-ctx.Done():
			return nil, last
		}
	}
}

// Dial makes one TCP connection. It refuses one that has met itself, which TCP allows where nobody
// listens on a port that the kernel hands out.
func Dial(ctx context.Context, d net.Dialer, addr string) (net.Conn, error) {
	c, err := d.DialContext(ctx, "tcp", addr)
	if err == nil && c.LocalAddr().String() == c.RemoteAddr().String() {
		_ = c.Close() // nothing was sent
		return nil, errors.New("nobody listens there yet")
	}
	return c, err
}

// fresh is a host's address where the file of hosts has it, else its name. Package net reads that
// file once in five seconds, and some platforms add names to it while their nodes run.
func fresh(host string) string {
	text, _ := os.ReadFile(hostsFile) // without one, name servers are asked
	return listedIn(string(text), host)
}

// listedIn is the only address that a file of hosts has for a name, or else the name. Loopback
// doesn't count, since package net knows what localhost stands for.
func listedIn(text, host string) string {
	var found []string
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) > 1 && slices.ContainsFunc(words[1:], func(name string) bool { return strings.EqualFold(name, host) }) {
			found = append(found, words[0])
		}
	}
	if found = slices.Compact(found); len(found) == 1 {
		if ip, err := netip.ParseAddr(found[0]); err == nil && !ip.IsLoopback() {
			return found[0]
		}
	}
	return host
}

// ToListen is where a host listens that others know by a name which may not resolve yet: on all its
// addresses, unless the name is one of loopback.
func ToListen(host string) string {
	if Stays(host) {
		return host
	}
	return ""
}

// Names is what this host, which calls itself host, may be listed as: that name, and its addresses.
func Names(host string) []string {
	names := []string{host}
	own, _ := Own() // then the name must do
	for _, a := range own {
		names = append(names, a.IP.String())
	}
	return names
}
