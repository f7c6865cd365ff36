// Package ports finds free TCP ports for programs that have not started yet.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
)

// The candidate ports are above those of well-known services, and exclude the Kubernetes NodePort range
// (30000–32767).
var open = []span{{10000, 29999}, {32768, 65535}}

// A span is an inclusive range of ports.
type span struct{ first, last int }

// Free returns n ports on addr that are not in use.
func Free(addr string, n int) ([]int, error) {
	release, ports, err := Hold(addr, n)
	if err != nil {
		return nil, err
	}
	release()
	return ports, nil
}

// Hold is like Free, but keeps the ports bound until release is called. It avoids the system's ephemeral range,
// where an outgoing connection could take a port before the program starts to listen on it.
func Hold(addr string, n int) (release func(), ports []int, err error) {
	var held []net.Listener
	release = func() {
		for _, l := range held {
			_ = l.Close() // no connections were accepted
		}
	}
	spans := without(open, ephemeralRange())
	for tries := 0; len(held) < n; tries++ {
		port := 0 // let the system choose if the candidates are exhausted or mostly taken
		if tries < 100+n {
			port = pick(spans)
		}
		l, err := net.Listen("tcp", net.JoinHostPort(addr, strconv.Itoa(port)))
		if err != nil {
			if port != 0 {
				continue
			}
			release()
			return nil, nil, err
		}
		held = append(held, l)
		ports = append(ports, l.Addr().(*net.TCPAddr).Port) // always a TCPAddr
	}
	return release, ports, nil
}

// Block returns the first of n consecutive ports on addr that are not in use, or 0 if it finds none. Like Hold, it
// avoids the ephemeral range if it can.
func Block(addr string, n int) int {
	spans := without(open, ephemeralRange())
	for tries := range 100 {
		if tries == 50 {
			spans = open
		}
		if first := pick(starts(spans, n)); first != 0 && allFree(addr, span{first, first + n - 1}) {
			return first
		}
	}
	return 0
}

// starts returns the ports at which n consecutive ports of spans can start.
func starts(spans []span, n int) (left []span) {
	for _, s := range spans {
		if s.last -= n - 1; s.first <= s.last {
			left = append(left, s)
		}
	}
	return left
}

// allFree reports whether a program could listen on each port of s.
func allFree(addr string, s span) bool {
	for port := s.first; port <= s.last; port++ {
		l, err := net.Listen("tcp", net.JoinHostPort(addr, strconv.Itoa(port)))
		if err != nil {
			return false
		}
		_ = l.Close() // no connections were accepted
	}
	return true
}

// ephemeralRange returns the system's ephemeral port range.
func ephemeralRange() span {
	s := span{32768, 65535} // covers the default range of every system
	if text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range"); err == nil {
		var told span
		if _, err := fmt.Sscan(string(text), &told.first, &told.last); err == nil {
			s = told
		}
	}
	return s
}

// without returns spans with the ports in taken removed.
func without(spans []span, taken span) (left []span) {
	for _, s := range spans {
		for _, part := range []span{{s.first, min(s.last, taken.first-1)}, {max(s.first, taken.last+1), s.last}} {
			if part.first <= part.last {
				left = append(left, part)
			}
		}
	}
	return left
}

// pick returns a random port from spans, or 0 if they are empty.
func pick(spans []span) int {
	count := 0
	for _, s := range spans {
		count += s.last - s.first + 1
	}
	if count == 0 {
		return 0
	}
	at := rand.IntN(count)
	for _, s := range spans {
		if size := s.last - s.first + 1; at >= size {
			at -= size
		} else {
			return s.first + at
		}
	}
	return 0
}
