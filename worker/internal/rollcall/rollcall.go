// Package rollcall finds out which ranks of a job are alive when there is no launcher to ask.
package rollcall

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/rendezvous"
)

const (
	dialTimeout = 5 * time.Second // allows for two lost SYN packets
	maxDials    = 128             // concurrent connection attempts
	// A rank pauses for basePause, plus memberPause per member, between roll calls. Each rank therefore accepts at
	// most 20 connections per second, whatever the job's size.
	basePause   = time.Second
	memberPause = 50 * time.Millisecond
)

// Live returns the members whose data port accepts a connection, in their order. A rank listens for as long as its
// process lives, and the kernel answers for a rank that is busy. The member with the ID self is always included.
func Live(ctx context.Context, members []rendezvous.Member, self string) (live []rendezvous.Member) {
	answered := make([]bool, len(members))
	dials := make(chan struct{}, maxDials)
	var all sync.WaitGroup
	for i, m := range members {
		dials <- struct{}{}
		all.Go(func() {
			answered[i] = m.ID == self || listens(ctx, m.Addr)
			<-dials
		})
	}
	all.Wait()
	for i, m := range members {
		if answered[i] {
			live = append(live, m)
		}
	}
	return live
}

// AwaitLoss blocks until one of the members is no longer live, or ctx is done.
func AwaitLoss(ctx context.Context, members []rendezvous.Member, self string) {
	for retry.Sleep(ctx, basePause+time.Duration(len(members))*memberPause) == nil {
		if len(Live(ctx, members, self)) < len(members) {
			return
		}
	}
}

func listens(ctx context.Context, addr string) bool {
	dialer := net.Dialer{Timeout: dialTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was written
	return true
}
