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

	"github.com/gorun-ml/gorun/internal/net/retry"
)

const (
	firstPause    = 25 * time.Millisecond  // delay between attempts; doubles each time
	longestPause  = 400 * time.Millisecond // hundreds of nodes may be querying one DNS server
	attemptWithin = 5 * time.Second
	hostsFile     = "/etc/hosts"
)

// ErrNoAnswer is returned by Await if its context is done before any connection attempt has succeeded or failed.
var ErrNoAnswer = errors.New("no answer")

// Await connects to addr (HOST:PORT), retrying until the name resolves and the port accepts connections. Attempts
// overlap, so a hung attempt does not delay the next. If ctx is done first, Await returns the error of the last
// failed attempt.
func Await(ctx context.Context, d net.Dialer, addr string) (net.Conn, error) {
	return await(ctx, func(ctx context.Context) (net.Conn, error) {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		own := d
		own.Resolver = new(net.Resolver) // a shared resolver would make all attempts wait for the first query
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
	backoff := retry.Backoff{First: firstPause, Max: longestPause}
	for started := 0; ; {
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
						_ = c.Close() // another attempt won
					}
				}
			})
			started++
			next.Reset(backoff.Delay(started))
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

// Dial opens one TCP connection. It rejects a self-connection, which TCP allows when dialing a local ephemeral port
// that has no listener.
func Dial(ctx context.Context, d net.Dialer, addr string) (net.Conn, error) {
	c, err := d.DialContext(ctx, "tcp", addr)
	if err == nil && c.LocalAddr().String() == c.RemoteAddr().String() {
		_ = c.Close() // nothing was sent
		return nil, errors.New("nothing is listening there yet")
	}
	return c, err
}

// fresh returns the address of host from /etc/hosts, or host itself if it is not listed. Package net caches that
// file for five seconds, and some platforms add names to it while the nodes are running.
func fresh(host string) string {
	text, _ := os.ReadFile(hostsFile) // without the file, DNS is used
	return listedIn(string(text), host)
}

// listedIn returns the address of host in text, which is in /etc/hosts format. It returns host itself unless there
// is exactly one address. Loopback entries are left to package net.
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

// ToListen returns the host part of the listen address for a server named host. A loopback name is returned
// unchanged. Any other name may not resolve yet, so the result is "", which means all addresses.
func ToListen(host string) string {
	if Stays(host) {
		return host
	}
	return ""
}

// Names returns the names under which this host may appear in a host list: the given host name and its IP
// addresses.
func Names(host string) []string {
	names := []string{host}
	own, _ := Own() // on error, return only the name
	for _, a := range own {
		names = append(names, a.IP.String())
	}
	return names
}
