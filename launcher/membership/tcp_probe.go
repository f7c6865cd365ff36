//go:build !train

package membership

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"
)

// A silent host may be down or partitioned, or its processes may be paused, which can last over a second on a busy
// machine. A TCP connection attempt distinguishes these cases, because the host's kernel responds to it regardless
// of what the processes are doing.

// presence is the result of a TCP probe of a member.
type presence uint8

const (
	present presence = iota // the process exists, or this host was too delayed to tell
	absent                  // no response: the host is down or unreachable
	ended                   // connection refused: the process has exited
)

const (
	tcpProbeTries   = 4                      // connection attempts per probe, to tolerate packet loss
	tcpProbeEvery   = 40 * time.Millisecond  // delay between attempts
	tcpProbeTimeout = 100 * time.Millisecond // timeout after the last attempt
)

// probeTCP probes a member's kernel with TCP connection attempts. It takes 220 ms if there is no response.
func probeTCP(ctx context.Context, addr string) presence {
	ctx, cancel := context.WithTimeout(ctx, (tcpProbeTries-1)*tcpProbeEvery+tcpProbeTimeout)
	defer cancel()
	began := time.Now()
	found := make(chan presence, tcpProbeTries)
	for i := range tcpProbeTries {
		go func() { // exits when ctx is done
			timer := time.NewTimer(time.Duration(i) * tcpProbeEvery)
			defer timer.Stop()
			select {
			case <-timer.C:
			case <-ctx.Done():
				found <- absent
				return
			}
			c, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
			switch {
			case err == nil:
				_ = c.Close() // no data was sent
				found <- present
			case errors.Is(err, syscall.ECONNREFUSED):
				found <- ended
			default:
				found <- absent
			}
		}()
	}
	for range tcpProbeTries {
		if p := <-found; p != absent {
			return p
		}
	}
	if time.Since(began) > tcpProbeEvery*(tcpProbeTries-1)+tcpProbeTimeout+maxLocalDelay {
		return present
	}
	return absent
}
