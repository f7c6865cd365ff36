package launcher

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

// This file answers other processes' queries about a running job. Its methods are safe for concurrent use.

// ask calls f with e.mu held, so that f can read the job's state. It does so only if the job is running, and
// reports whether it called f.
func (e *engine) ask(f func()) (answered bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.job == nil || e.isOver() {
		return false
	}
	f()
	return true
}

// lookWithin is the timeout for querying the cluster's free slots.
const lookWithin = time.Second

const notRunning = "the job has not begun, or has ended"

// ps returns the ranks' states for gorun ps.
func (e *engine) ps() any {
	ranks := []job.RankState{}
	e.ask(func() { ranks = e.job.Ranks() })
	return ranks
}

// mayResize returns the job's number of ranks, and an error if it can't be resized to np.
func (e *engine) mayResize(np int) (was int, err error) {
	err = errors.New(notRunning)
	lacks := 0
	e.ask(func() { was, err, lacks = e.job.Size(), e.job.MayResize(np), e.job.Lacks(np) })
	e.mu.Lock()
	look := e.look
	e.mu.Unlock()
	if err != nil || lacks == 0 || look == nil {
		return was, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookWithin)
	defer cancel()
	found, err := look(ctx)
	if err != nil {
		return was, fmt.Errorf("%s: cannot determine the free slots: %w: %w", words.Plural(np, "rank"), err, control.ErrLater)
	}
	free := 0
	for _, h := range found {
		free += h.Slots
	}
	if free < lacks {
		return was, fmt.Errorf("%s: the job's hosts and the cluster's free slots have room for %d", words.Plural(np, "rank"), np-lacks+free)
	}
	return was, nil
}

// mayDrain returns an error if the job's ranks can't be moved off the host named in q or, if q.Undo is set, can't
// be allowed back. done reports whether the ranks have already left the host.
func (e *engine) mayDrain(q control.DrainRequest) (done bool, err error) {
	err = job.Unused(notRunning)
	e.ask(func() {
		if q.Undo && e.job.MayReturn(q.Host) {
			done, err = false, nil
			return
		}
		done, err = e.job.MayDrain(q.Host)
	})
	return done, err
}

// recruits returns how many more slots (capacity for one rank each) the job needs from other hosts, and which slots
// it has released. It returns the zero value on a coordinator replica that is not the leader.
func (e *engine) recruits() (r job.Recruiting) {
	e.ask(func() {
		if e.decides() {
			r = e.job.Recruits(e.time())
		}
	})
	return r
}
