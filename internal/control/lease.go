package control

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/internal/sys/awake"
)

// In a job with several coordinator replicas, a network partition can isolate some ranks together with one replica.
// That replica's broker still responds, but the replica cannot make decisions. The majority considers the isolated
// ranks lost and restarts them elsewhere. To prevent split brain, each client holds a lease that only the leader
// renews. A rank stops training when it cannot renew the lease, which is guaranteed to happen within LeaseWithin.
//
// A pause or a short outage should not kill the rank, because it may hold the only copy of some
// state (see silence.go). The lease then expires but the client stays alive, and AwaitLease blocks training.

const (
	leaseFor   = goneAfter       // lease term, measured from when the renewal was requested
	leaseEvery = 1 * time.Second // delay between a renewal and the next request
)

// lease is a rank's time-limited permission to train. Only the leader of the coordinator replicas renews it. A rank
// that is partitioned from the leader therefore stops training, rather than continuing after it has been replaced.
type lease struct {
	term time.Duration // 0 if the client needs no lease

	mu      sync.Mutex
	renewed time.Time
	lapsed  bool // the lease has expired since AwaitLease last checked the generation
}

// renew extends the lease by a full term. The argument is the time at which the renewal was requested, which is
// when the new term starts. If the lease has already expired, renew records that lapse.
func (l *lease) renew(asked time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lapsed = l.lapsed || time.Since(l.renewed) >= l.term
	l.renewed = asked
}

// confirm is like renew, but clears any earlier lapse. The leader must have confirmed that the rank had not been
// replaced at the given time.
func (l *lease) confirm(asked time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewed, l.lapsed = asked, false
}

// age returns the time since the last renewal, and whether the lease has been valid without interruption.
func (l *lease) age() (age time.Duration, valid bool) {
	if l.term == 0 {
		return 0, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	age = time.Since(l.renewed)
	return age, age < l.term && !l.lapsed
}

// AwaitLease blocks until this rank may continue training in the given generation. Ranks call it between steps. It
// returns immediately if the rank's lease, its time-limited permission to train, has never lapsed. Otherwise it
// waits for the leader to confirm that the rank has not been replaced. It also returns if ctx is done or the client
// shuts down.
//
// It also waits if the queue of undelivered step reports is nearly full, so that none is dropped.
func (c *Client) AwaitLease(ctx context.Context, generation uint64) {
	if len(c.reports.queue) > maxReports*3/4 {
		_ = c.reports.drain(ctx) // it fails only for the reasons that end this wait
	}
	for try := 1; ctx.Err() == nil && c.link.life.Err() == nil; try++ {
		if _, valid := c.lease.age(); valid {
			return
		}
		asked := time.Now()
		g, err := c.Current(ctx)
		if _, member := g.Rank(c.env.Member); err == nil && (member || g.Planned && g.ID == generation+1) {
			c.lease.confirm(asked)
		} else {
			_ = retry.Sleep(ctx, backoff(try)) // if the rank was replaced, its generation watch cancels ctx
		}
	}
}

// keepLease renews the lease periodically. It shuts down the client if no renewal succeeds for the full duration of
// a lease.
func (c *Client) keepLease() {
	extended := c.watchExtensions()
	holdLease(c.link.life, c.lease.term, func(ctx context.Context) error {
		asked := time.Now()
		_, err := c.once(ctx, subjectLease, nil, responseTimeout)
		if excused := extended(); err == nil {
			c.lease.renew(asked)
		} else if excused {
			return nil // keep the client alive, but let its lease expire
		}
		return err
	})
	// This has no effect if the link has already ended.
	c.link.end(fmt.Errorf("%w: the job's leader was unreachable for more than %v, and the job may be continuing elsewhere", ErrLost, c.lease.term))
	c.nc.Close()
}

// holdLease keeps a lease of duration term alive by calling renew periodically. It returns when the context is
// done, or when this process has run for a whole term without a renewal.
//
// A term starts when the successful renewal attempt began. A later start would be unsafe. An earlier start would
// shorten the term by the time spent on failed attempts, such as during a leader election.
func holdLease(life context.Context, term time.Duration, renew func(context.Context) error) {
	ctx, cancel := awake.WithTimeoutCause(life, term, ErrLost) // a successful Dial counts as the first renewal
	for try := 1; ctx.Err() == nil; try++ {
		asked := time.Now()
		if renew(ctx) == nil {
			cancel()
			ctx, cancel = awake.WithTimeoutCause(life, term-min(time.Since(asked), term/2), ErrLost)
			try = 0
			_ = retry.Sleep(ctx, min(leaseEvery, term/10)) // the loop condition checks ctx
		} else {
			_ = retry.Sleep(ctx, backoff(try))
		}
	}
	cancel()
}

// lease renews a client's lease if this hub is the leader.
func (h *Hub) lease(m *nats.Msg) {
	if h.role() == Leads {
		h.answer(m, reply{})
	}
}
