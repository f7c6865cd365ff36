package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/launcher/queue"
)

// ErrStopped means that gorun stop has ended a place in the queue.
var ErrStopped = errors.New("stopped")

// stopBound is for a gorun that waits to renew its place, which is when it hears of a stop.
const stopBound = 30 * time.Second

// stopRequest ends the wait of a ticket.
type stopRequest struct {
	ID string `json:"id"`
	By string `json:"by"` // for people
}

// stopping is a stop that a ticket's gorun has yet to hear of.
type stopping struct {
	by    string
	heard bool          // valid once over is closed
	over  chan struct{} // closed with the ticket's end
}

// Stop has a job stop waiting, and returns when its gorun has heard of it. It returns false if the job
// has left the queue before, as one does that begins.
func (c *Client) Stop(ctx context.Context, t queue.Ticket, by string) (stopped bool, err error) {
	conn, err := c.reach(ctx, t.Host)
	if err != nil {
		return false, err
	}
	a, _, err := exchangeWithin(ctx, conn, request{Stop: &stopRequest{t.ID, by}}, stopBound+statusBound)
	return a.Stopped, err
}

// stopWaiting answers a stopRequest.
func (d *Daemon) stopWaiting(ctx context.Context, r stopRequest) answer {
	s, err := d.ledger.stop(r)
	if err != nil {
		return refuse(err)
	}
	if s == nil {
		return answer{}
	}
	ctx, cancel := context.WithTimeout(ctx, stopBound)
	defer cancel()
	select {
	case <-s.over:
		return answer{Stopped: s.heard}
	case <-ctx.Done():
		return refuse(fmt.Errorf("its gorun has not answered within %v", stopBound))
	}
}

// stop marks a ticket. It returns nil if there is none.
func (l *ledger) stop(r stopRequest) (*stopping, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn, t := range l.tickets {
		switch {
		case t.ID != r.ID:
			continue
		case !t.stoppable:
			return nil, told{ErrVersion, "its gorun is older, and hears of no stop"}
		case t.stop == nil:
			t.stop = &stopping{by: cut(plain(r.By), 2*maxName), over: make(chan struct{})}
			l.tickets[conn] = t
		}
		return t.stop, nil
	}
	return nil, nil
}
