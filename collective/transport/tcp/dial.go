package tcp

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/net/retry"
)

const (
	// A peer that refuses connections for this long is considered dead, because it was already listening when its
	// address was published.
	refusedFor = time.Second
	// A peer is considered unreachable after this many consecutive dials time out, each after the handshake
	// timeout. On a reachable host, the kernel would respond even if the process were busy.
	unanswered = 4
	// laneTimeout bounds the time to connect a lane. It need not allow for a late peer, because the peer is known
	// to be alive and accepts connections in the background.
	laneTimeout = 10 * time.Second
	// maxHandshakes limits a rank's concurrent handshakes. Without a limit, the handshakes of 64 ranks on two cores
	// slow each other down until they time out.
	maxHandshakes = 8
)

// dial opens a lane or a control connection to peer. It retries transient failures until ctx is done, and returns a
// PeerError for permanent ones. The caller must have called acquireHandshake for the first attempt.
func (m *Mesh) dial(ctx context.Context, peer transport.Peer, lane uint16) (*wire, error) {
	var refused time.Time // start of the current run of refusals
	silent := 0           // consecutive timeouts
	backoff := retry.Backoff{First: time.Millisecond, Max: 100 * time.Millisecond}
	for failures := 1; ; failures++ {
		c, again, err := m.try(ctx, peer, lane)
		if err == nil {
			return c, nil
		}
		if !again {
			return nil, &transport.PeerError{Rank: peer.Rank, Host: peer.Host, Err: err}
		}
		if ctx.Err() != nil {
			return nil, err
		}
		m.mu.Lock()
		m.last[peer.Rank] = err
		m.mu.Unlock()
		silent++
		if !outOfReach(err) {
			silent = 0
		}
		switch {
		case silent >= unanswered:
			return nil, &transport.PeerError{Rank: peer.Rank, Host: peer.Host, Err: fmt.Errorf(
				"%w: %s doesn't answer: %s", transport.ErrLost, peer.Addr, reason(err))}
		case !errors.Is(err, syscall.ECONNREFUSED):
			refused = time.Time{}
		case refused.IsZero():
			refused = time.Now()
		case time.Since(refused) > refusedFor:
			return nil, &transport.PeerError{Rank: peer.Rank, Host: peer.Host, Err: fmt.Errorf(
				"%w: nothing is listening at %s anymore", transport.ErrLost, peer.Addr)}
		}
		_ = retry.Sleep(ctx, backoff.Delay(failures)) // the next calls check ctx
		if err := m.acquireHandshake(ctx); err != nil {
			return nil, err
		}
	}
}

// outOfReach reports whether err is a dial timeout.
func outOfReach(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" && op.Timeout()
}

// acquireHandshake blocks until this rank may start another handshake.
func (m *Mesh) acquireHandshake(ctx context.Context) error {
	select {
	case m.handshakes <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// try makes one attempt to connect to peer. The caller must have called acquireHandshake, which limits concurrent
// handshakes, and try releases what that call acquired. The result again reports whether a failure may be
// transient.
func (m *Mesh) try(ctx context.Context, peer transport.Peer, lane uint16) (conn *wire, again bool, err error) {
	greeted := sync.OnceFunc(func() { <-m.handshakes })
	defer greeted()
	f := m.fabric
	dialer := net.Dialer{Timeout: f.c.Handshake}
	dialled, err := dialer.DialContext(ctx, "tcp", peer.Addr)
	if err != nil {
		return nil, true, err
	}
	c := dialled.(*net.TCPConn)
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer func() {
		if !stop() || err != nil {
			c.Close()
			conn = nil
			if err == nil {
				again, err = true, context.Cause(ctx)
			}
		}
	}()

	c.SetDeadline(time.Now().Add(f.c.Handshake))
	w, err := f.wrap(ctx, c, true)
	if err != nil {
		return nil, !errors.Is(err, transport.ErrVersion) && !errors.Is(err, transport.ErrAuth), err
	}
	script, theirs, err := greet(w, f.key, hello{
		gen: m.gen, from: uint32(m.self), to: uint32(peer.Rank), lane: lane, version: f.c.Version,
	})
	if err != nil {
		return nil, !errors.Is(err, transport.ErrVersion), err
	}
	if err := tune(c, lane == controlLane, f.c.Silence); err != nil {
		return nil, false, err
	}
	greeted()
	c.SetDeadline(time.Time{}) // the peer replies only when it joins the generation
	no, err := script.readReply(w, theirs)
	switch {
	case errors.Is(err, transport.ErrAuth):
		return nil, false, err
	case err != nil:
		return nil, true, err
	case no == nil:
		return w, false, nil
	}
	switch no.status {
	case statusVersion:
		return nil, false, versionError(f.c.Version, no.theirs)
	case statusStale:
		return nil, false, staleError(m.gen, no.newest)
	case statusCrossed:
		return nil, false, errCrossed
	case statusBusy:
		return nil, true, fmt.Errorf("rank %d has too many connections waiting for future generations", peer.Rank)
	default:
		return nil, false, fmt.Errorf("%w: %s is not rank %d of generation %d, or is already connected to rank %d",
			transport.ErrLost, peer.Addr, peer.Rank, m.gen, m.self)
	}
}
