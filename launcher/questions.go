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

// What other processes ask about a job while it runs. Any goroutine may call these.

// ask has f look at the job, if it has begun and isn't over.
func (e *engine) ask(f func()) (answered bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.job == nil || e.isOver() {
		return false
	}
	f()
	return true
}

// lookWithin is how long an agent may take to tell the free slots of its cluster.
const lookWithin = time.Second

const notRunning = "the job has not begun, or has ended"

// ps is the state for gorun ps.
func (e *engine) ps() any {
	ranks := []job.RankState{}
	e.ask(func() { ranks = e.job.Ranks() })
	return ranks
}

// mayResize says how many ranks the job has, and why it can't have another number.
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
		return was, fmt.Errorf("%s: whether there is room can't be told: %w: %w", words.Plural(np, "rank"), err, control.ErrLater)
	}
	free := 0
	for _, h := range found {
		free += h.Slots
	}
	if free < lacks {
		return was, fmt.Errorf("%s: its hosts and the free slots of the cluster take %d", words.Plural(np, "rank"), np-lacks+free)
	}
	return was, nil
}

// mayDrain says why ranks can't leave a host, or come back there, nil if they can, and whether they have left.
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

// recruits says what hosts the job looks for: none where another keeper leads.
func (e *engine) recruits() (r job.Recruiting) {
	e.ask(func() {
		if e.decides() {
			r = e.job.Recruits(e.time())
		}
	})
	return r
}
