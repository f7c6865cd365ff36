package launcher

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/launcher/internal/allocation"
	"github.com/gorun-ml/gorun/launcher/job"
)

// saveBeforeLimit is how long before its time limit a job stops, unless --grace is longer.
const saveBeforeLimit = time.Minute

// limitPrecision is how far two answers about one time limit may differ. Schedulers poll a job's used time.
const limitPrecision = 2 * time.Minute

// A limitQuery asks PBS, LSF or Grid Engine for the job's time limit.
type limitQuery func(context.Context) (allocation.TimeLimit, error)

// adoptTimeLimit makes the job watch its time limit under PBS, LSF or Grid Engine. It returns that scheduler's time
// from a warning signal to SIGKILL, or 0 if that is unknown.
func (o *Options) adoptTimeLimit() time.Duration {
	environ := o.Environ
	from := allocation.System(context.Background(), environ)
	granted, _ := allocation.Identify(from) // the selection of hosts reports the error
	if granted.Scheduler == "" {
		return 0
	}
	o.timeLimit = func(ctx context.Context) (allocation.TimeLimit, error) {
		return granted.TimeLimit(allocation.System(ctx, environ), time.Now())
	}
	return granted.KillDelay(from)
}

// stopBeforeLimit stops a job that has a checkpoint directory shortly before its time limit, because the scheduler
// leaves it seconds to save, or no time at all. It returns after that, or when ctx is done.
func (d *deadlines) stopBeforeLimit(ctx context.Context, warn func(string)) {
	if d.timeLimit == nil {
		return
	}
	limit, err := d.timeLimit(ctx)
	if err != nil && ctx.Err() == nil {
		warn(fmt.Sprintf("the job's time limit is unknown (%v), so the ranks save only if the scheduler signals them first", err))
	}
	if !limit.End.After(time.Now()) { // no limit, or one that the scheduler has not enforced
		return
	}
	lead := min(max(d.grace, saveBeforeLimit), time.Until(limit.End)/2)
	for {
		if retry.Sleep(ctx, time.Until(limit.End)-lead) != nil {
			return
		}
		// The job may have been extended or suspended.
		asking, cancel := context.WithTimeout(ctx, lead/10)
		latest, _ := d.timeLimit(asking) // on error, the known limit stands
		cancel()
		if !latest.End.After(limit.End.Add(limitPrecision)) {
			break
		}
		limit = latest
	}
	left := time.Until(limit.End)
	stop := job.StopAsked{Signal: syscall.SIGTERM, By: control.ByTimeLimit, Relayed: true} // the scheduler's own signal must not count as a second
	if limit.Kills {
		stop.Within = max(lessMargin(left), 1)
	}
	warn(fmt.Sprintf("the job reaches its time limit in %v, so it stops", left.Round(time.Second)))
	d.post(stop)
}
