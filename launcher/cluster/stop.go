package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/launcher/queue"
)

// ErrStopped means that gorun stop removed the job from the queue.
var ErrStopped = errors.New("stopped")

// stopBound is how long gorun stop waits for a queued job's client to renew its place in the queue, which is when
// the client learns of the stop.
const stopBound = 30 * time.Second

// A stopRequest asks a daemon to remove a job from the queue. ID is the ID of the job's queue.Ticket.
type stopRequest struct {
	ID string `json:"id"`
	By string `json:"by"` // requester, for display
}

// A pendingStop is a request to cancel a queued job that the job's client has not received yet.
type pendingStop struct {
	by    string
	heard bool          // the client received it; valid once over is closed
	over  chan struct{} // closed when the ticket is withdrawn
}

// Stop cancels a queued job, and returns once the job's client has been notified. It returns false if the job had
// already left the queue, for example because it started.
func (c *Client) Stop(ctx context.Context, t queue.Ticket, by string) (stopped bool, err error) {
	conn, err := c.reach(ctx, t.Host)
	if err != nil {
		return false, err
	}
	a, _, err := exchangeWithin(ctx, conn, request{Stop: &stopRequest{t.ID, by}}, stopBound+statusBound)
	return a.Stopped, err
}

// stopWaiting cancels a job that is queued on this host, and responds once the job's client has learned of it or
// stopBound has passed.
func (d *Daemon) stopWaiting(ctx context.Context, r stopRequest) response {
	s, err := d.ledger.stop(r)
	if err != nil {
		return refuse(err)
	}
	if s == nil {
		return response{}
	}
	ctx, cancel := context.WithTimeout(ctx, stopBound)
	defer cancel()
	select {
	case <-s.over:
		return response{Stopped: s.heard}
	case <-ctx.Done():
		return refuse(fmt.Errorf("the job's gorun process did not respond within %v", stopBound))
	}
}

// stop marks the queued job that r names as canceled. It returns nil if no such job is queued on this host.
func (l *ledger) stop(r stopRequest) (*pendingStop, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for conn, t := range l.tickets {
		switch {
		case t.ID != r.ID:
			continue
		case !t.stoppable:
			return nil, messageError{ErrVersion, "the job was queued by an older gorun that cannot be stopped remotely"}
		case t.stop == nil:
			t.stop = &pendingStop{by: cut(plain(r.By), 2*maxName), over: make(chan struct{})}
			l.tickets[conn] = t
		}
		return t.stop, nil
	}
	return nil, nil
}
