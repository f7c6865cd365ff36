package launcher

import (
	"context"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
)

// lessMargin returns how much of a scheduler's grace period (from SIGTERM to SIGKILL) ranks may use. The rest is
// reserved for gorun's own last writes.
func lessMargin(grace time.Duration) time.Duration {
	return grace - min(grace/6, 10*time.Second)
}

// deadlines forwards stop requests to the job, along with the time left before the platform or Slurm kills it.
type deadlines struct {
	platform time.Duration // time from the platform's SIGTERM until ranks must be killed; 0 for no limit
	slurm    *slurmJob     // nil outside Slurm
	post     func(job.Event)
	unasked  chan signalAt // a signal whose deadline must still be queried from Slurm

	timeLimit limitQuery    // nil unless the job must save before a time limit
	grace     time.Duration // Options.Grace
}

type signalAt struct {
	signal syscall.Signal
	at     time.Time
}

func newDeadlines(o Options, tell func(job.Event)) *deadlines {
	d := &deadlines{platform: o.Deadline, slurm: o.slurm, post: tell, unasked: make(chan signalAt, 1)}
	if o.Checkpoint.Dir != "" {
		d.timeLimit, d.grace = o.timeLimit, o.Grace
	}
	return d
}

// stop forwards to the job a stop request that a signal on any host has caused. For SIGTERM, it adds the time left
// before the platform, such as Kubernetes, kills the job. It also makes askSlurm ask Slurm for its deadline.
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

// askSlurm asks Slurm when it will kill the job, once for each stop request, until ctx is done. The stop request
// has already been forwarded without waiting for the answer, because the ranks may have received the same signal.
// askSlurm passes the deadline to the job in a second stop request. That one is marked Relayed, so that it does not
// count as a second signal.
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
