package launcher

import (
	"context"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
)

// lessMargin returns the part of a scheduler's grace that ranks may use. The rest is for gorun's own last writes.
func lessMargin(grace time.Duration) time.Duration {
	return grace - min(grace/6, 10*time.Second)
}

// deadlines forwards stop requests to the job, along with the time left before the platform or Slurm kills it.
type deadlines struct {
	platform time.Duration // after SIGTERM; 0 for none
	slurm    *slurmJob     // nil outside Slurm
	post     func(job.Event)
	unasked  chan signalAt // a signal whose deadline must still be queried from Slurm
}

type signalAt struct {
	signal syscall.Signal
	at     time.Time
}

func newDeadlines(o Options, tell func(job.Event)) *deadlines {
	return &deadlines{platform: o.Deadline, slurm: o.slurm, post: tell, unasked: make(chan signalAt, 1)}
}

// stop forwards a stop request caused by a signal on any host.
func (d *deadlines) stop(e job.StopAsked) {
	now := time.Now()
	if e.Signal == syscall.SIGTERM { // platforms only send SIGTERM
		e.Within = d.platform
	}
	d.post(e)
	select {
	case d.unasked <- signalAt{e.Signal, now}:
	default: // one query serves the signals of all nodes
	}
}

// askSlurm queries the deadline of each stop request until ctx is done. Ranks may have received the same signal, so
// the request itself can't wait for the answer. The deadline follows in a relayed request, which does not count as
// a second signal.
func (d *deadlines) askSlurm(ctx context.Context) {
	for d.slurm != nil {
		select {
		case s := <-d.unasked:
			if at := d.slurm.killsAt(ctx, s.at); !at.IsZero() {
				d.post(job.StopAsked{Signal: s.signal, Relayed: true, Within: max(time.Until(at), 1)})
			}
		case <-ctx.Done():
			return
		}
	}
}
