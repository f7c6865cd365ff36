package control

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

// Where several keepers decide for a job, a part of it can be cut off together with one of
// them: its broker answers, and nobody there may decide anything. The others take what is on
// this side for lost, and start it elsewhere. So a client holds a lease, which only who leads
// renews, and ends with it; its end is known to come before control.LeaseWithin has passed.

const (
	leaseFor   = goneAfter       // from when it was asked for
	leaseEvery = 1 * time.Second // between an answer and the next question
)

// keepLease renews the lease until it can't be renewed, which ends the client.
func (c *Client) keepLease(term time.Duration) {
	holdLease(c.link.life, term, func(ctx context.Context) error {
		_, err := c.once(ctx, subjectLease, nil, answerWithin)
		return err
	})
	// It may have ended before.
	c.link.end(fmt.Errorf("%w: nobody who leads the job was within reach for %v, and it may go on elsewhere", ErrLost, term))
	c.nc.Close()
}

// holdLease returns when life or the lease has ended. A term counts from the attempt that was answered:
// later is not certain, and earlier would charge an election to the next term too.
func holdLease(life context.Context, term time.Duration, renew func(context.Context) error) {
	renewed := time.Now() // Dial was answered
	for try := 1; life.Err() == nil && time.Since(renewed) < term; try++ {
		ctx, cancel := context.WithDeadline(life, renewed.Add(term))
		if asked := time.Now(); renew(ctx) == nil {
			renewed, try = asked, 0
			_ = wait(life, min(leaseEvery, term/10)) // the loop sees its end
		} else {
			_ = wait(ctx, pause(try))
		}
		cancel()
	}
}

// lease renews a client's, if it is this hub's to say that the job goes on here.
func (h *Hub) lease(m *nats.Msg) {
	if h.role() == Leads {
		h.answer(m, reply{})
	}
}
