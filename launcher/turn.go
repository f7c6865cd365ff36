package launcher

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/job"
)

// A Queue is the cluster's queue, in which a job waits until enough slots are free to run its ranks.
type Queue interface {
	// Wait blocks until it is the job's turn. It returns the hosts with the slots that the job may take, and the
	// hosts that may run a detached job's coordinator replicas. It calls say with status updates.
	Wait(ctx context.Context, w Wanted, say func(string)) (free []hosts.Host, keep []string, err error)
	// Outrun reports whether the job failed to start because the slots that Wait returned were gone: another job
	// took them first, or their host was lost. If so, the job waits again.
	Outrun() bool
	// Leave gives up the job's place in the queue. It is idempotent.
	Leave()
}

// Wanted describes the slots that a job is waiting for.
type Wanted struct {
	Job   string
	Slots int  // minimum number needed to start
	More  bool // the job also takes slots that no other job is waiting for
}

// wanted returns the slot request with which the job waits in the cluster's queue to start np ranks. If np is 0,
// the job takes all available slots.
func (l *launch) wanted(np int) Wanted {
	return Wanted{Job: l.job, Slots: max(np, l.MinNP, 1) + l.Spares, More: np == 0 || l.MaxNP > np}
}

// inTurn waits in the queue and then starts the job. The program has already been built and checked.
func (l *launch) inTurn(folder string, signals <-chan os.Signal) (job.Verdict, error) {
	defer l.Reach.Queue.Leave()
	for np := l.NP; ; {
		ctx, done := untilSignal(signals)
		free, keep, err := l.Reach.Queue.Wait(ctx, l.wanted(np), l.out.Note)
		if stopped := done(); stopped != nil {
			err = stopped
		}
		if err != nil {
			return job.Verdict{}, err
		}
		l.NP, l.Hosts, l.Reach.Hosts, l.began = np, free, keep, time.Now()
		if err := l.settle(); err != nil {
			return job.Verdict{}, err
		}
		v, err := l.start(folder, signals)
		if stopped := (errSignalled{}); err == nil || errors.As(err, &stopped) || !l.Reach.Queue.Outrun() {
			return v, err
		}
		if err := os.RemoveAll(outputIn(folder)); err != nil { // the next attempt must not find old output
			return v, err
		}
	}
}

// outputIn returns the path of the stored output in a job's directory.
func outputIn(folder string) string { return filepath.Join(folder, "output") }

// leaveQueue gives up the job's place in the cluster's queue, if any. It is called once the job has its slots.
func (l *launch) leaveQueue() {
	if l.Reach.Queue != nil {
		l.Reach.Queue.Leave()
	}
}

// spare returns the function that finds free slots for a job that only wants to grow: r.Spare, or r.Look if that is
// nil.
func (r Reach) spare() func(context.Context) ([]hosts.Host, error) {
	if r.Spare != nil {
		return r.Spare
	}
	return r.Look
}

// mayWait returns a hint about --wait for an error about too few slots, or "" if waiting would not help.
func (l *launch) mayWait(free []hosts.Host) string {
	slots := 0
	for _, h := range free {
		slots += h.Slots
	}
	if l.Reach.Keep == nil || l.NP <= slots { // Keep is nil without a cluster
		return ""
	}
	return "; with --wait the job starts when there are enough"
}
