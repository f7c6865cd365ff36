package control

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/gorun-ml/gorun/internal/awake"
)

// Where several keepers decide for a job, a part of it can be cut off together with one of
// them: its broker answers, and nobody there may decide anything. The others take what is on
// this side for lost, and start it elsewhere. So a client holds a lease, which only who leads
// renews, and ends with it; its end is known to come before control.LeaseWithin has passed.
//
// A pause, of the rank or of the keepers, is no reason to end a rank that may hold the only copy of some
// state. Then the lease runs out but the client lives on, and AwaitLease keeps the rank from training.

const (
	leaseFor   = goneAfter       // from when it was asked for
	leaseEvery = 1 * time.Second // between an answer and the next question
)

// lease is a client's permission to train.
type lease struct {
	term time.Duration // 0 for a client that needs none

	mu      sync.Mutex
	renewed time.Time
	lapsed  bool // it has run out since AwaitLease last checked the generation
}

// renew starts a term at asked.
func (l *lease) renew(asked time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lapsed = l.lapsed || time.Since(l.renewed) >= l.term
	l.renewed = asked
}

// confirm starts a term at asked, when the rank was known not to have been replaced.
func (l *lease) confirm(asked time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewed, l.lapsed = asked, false
}

// age returns the time since the last renewal, and whether the lease has held without a gap.
func (l *lease) age() (age time.Duration, valid bool) {
	if l.term == 0 {
		return 0, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	age = time.Since(l.renewed)
	return age, age < l.term && !l.lapsed
}

// AwaitLease returns at once if the lease has held. Otherwise it returns when the leader has confirmed that
// this rank of the given generation was not replaced, or when ctx or the client has ended.
// A rank calls it between steps.
func (c *Client) AwaitLease(ctx context.Context, generation uint64) {
	for try := 1; ctx.Err() == nil && c.link.life.Err() == nil; try++ {
		if _, valid := c.lease.age(); valid {
			return
		}
		asked := time.Now()
		g, err := c.Current(ctx)
		if _, member := g.Rank(c.env.Member); err == nil && (member || g.Planned && g.ID == generation+1) {
			c.lease.confirm(asked)
		} else {
			_ = wait(ctx, pause(try)) // the rank's own watch ends ctx
		}
	}
}

// keepLease renews the lease until it can't be renewed, which ends the client.
func (c *Client) keepLease() {
	holdLease(c.link.life, c.lease.term, func(ctx context.Context) error {
		asked := time.Now()
		_, err := c.once(ctx, subjectLease, nil, answerWithin)
		if excused := c.excused.Swap(false); err == nil {
			c.lease.renew(asked)
		} else if excused {
			return nil // the client lives on, but its lease runs out
		}
		return err
	})
	// It may have ended before.
	c.link.end(fmt.Errorf("%w: nobody who leads the job was within reach for %v, and it may go on elsewhere", ErrLost, c.lease.term))
	c.nc.Close()
}

// holdLease returns when life has ended, or when this process has run for a term without a renewal. A term
// counts from the attempt that was answered: later is not certain, and earlier would charge an election
// to the next term too.
func holdLease(life context.Context, term time.Duration, renew func(context.Context) error) {
	ctx, cancel := awake.WithTimeoutCause(life, term, ErrLost) // Dial was answered
	for try := 1; ctx.Err() == nil; try++ {
		if asked := time.Now(); renew(ctx) == nil {
			cancel()
			ctx, cancel = awake.WithTimeoutCause(life, term-min(time.Since(asked), term/2), ErrLost)
			try = 0
			_ = wait(ctx, min(leaseEvery, term/10)) // the loop sees its end
		} else {
			_ = wait(ctx, pause(try))
		}
	}
	cancel()
}

// lease renews a client's, if it is this hub's to say that the job goes on here.
func (h *Hub) lease(m *nats.Msg) {
	if h.role() == Leads {
		h.answer(m, reply{})
	}
}
