package view

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/internal/net/retry"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	gatherFor   = 200 * time.Millisecond // steps are batched for this long; events are delivered immediately
	idleEvery   = time.Second            // interval between empty batches
	callTimeout = 30 * time.Second       // timeout for one call to a view
	firstPause  = 100 * time.Millisecond // initial backoff after an error; doubles with each retry
	lastPause   = 30 * time.Second
	endTries    = 3 // consecutive errors after which a view is abandoned, once the job has ended

	// EndWithin is the total time that all views may take at the end of a job, unless a view calls Extend.
	EndWithin = 5 * time.Second
)

var errHangs = errors.New("no response within " + words.Lasted(callTimeout))

// A feed is one view of a [Set], together with the queue of steps and events that have not been delivered to it.
type feed struct {
	Source
	queue  *queue
	warn   func(string)
	warned atomic.Bool // the user has been warned about an error
	slow   atomic.Bool // the user has been warned about dropped data

	extension extension
}

// warnOnce reports a view's first error to the user and ignores later ones.
func (f *feed) warnOnce(format string, args ...any) {
	if !f.warned.Swap(true) {
		f.warn(f.Name + ": " + words.Line(fmt.Sprintf(format, args...)))
	}
}

// A pump is the goroutine that opens one view and delivers queued steps and events to it. It runs for as long as
// this process is responsible for that view.
type pump struct {
	*feed
	life  context.Context    // canceled when the view is closed or abandoned
	yield context.CancelFunc // stops delivery, because another coordinator replica takes over
	abort context.CancelFunc // cancels everything, including the view's Close
	done  chan struct{}

	// Owned by run.
	view   View
	recent []timedMark // marks of steps that the view may still be buffering
}

// A timedMark records the last step of a delivered batch, and the time at which the view accepted that batch.
type timedMark struct {
	mark job.Mark
	at   time.Time
}

// startPump starts a goroutine that opens f's view and delivers its queue to it. If before is not nil, it is the
// feed's previous pump, and the goroutine first waits for it to close the view.
func startPump(f *feed, run Run, before *pump) *pump {
	life, abort := context.WithCancel(context.Background())
	turn, yield := context.WithCancel(life)
	p := &pump{feed: f, life: life, yield: yield, abort: abort, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		defer abort()
		if before != nil {
			<-before.done
		}
		opened := p.retry(turn, func(ctx context.Context) (err error) {
			p.view, err = p.Open(ctx, run)
			return err
		})
		if !opened {
			return
		}
		p.run(turn)
		closing, cancel := p.extension.within(life, EndWithin, context.DeadlineExceeded)
		defer cancel()
		if err := p.view.Close(closing); err != nil && life.Err() == nil {
			p.warnOnce("%v", err)
		}
	}()
	return p
}

// run delivers batches from the queue to the view, until the job's final batch is delivered, the view is abandoned,
// or ctx is done.
func (p *pump) run(ctx context.Context) {
	gather := time.NewTicker(gatherFor)
	defer gather.Stop()
	for last := time.Now(); ctx.Err() == nil; {
		b, more := p.queue.take()
		if len(b.Steps)+len(b.Events)+b.Dropped > 0 || b.End != nil || time.Since(last) >= idleEvery {
			if !p.show(ctx, b) || b.End != nil {
				return
			}
			last = time.Now()
		}
		if more {
			continue
		}
		select {
		case <-gather.C:
		case <-p.queue.wake:
		case <-ctx.Done():
		}
	}
}

// show delivers a batch to the view and reports whether the view accepted it.
func (p *pump) show(ctx context.Context, b Batch) bool {
	var steps, events job.Mark
	if n := len(b.Steps); n > 0 {
		steps.Generation, steps.Step = b.Steps[n-1].Generation, b.Steps[n-1].Step
	}
	if n := len(b.Events); n > 0 {
		events.Event = b.Events[n-1].T
	}
	if !p.retry(ctx, func(ctx context.Context) error { return p.view.Show(ctx, b) }) {
		p.queue.requeue(b)
		return false
	}
	if b.Dropped > 0 && !p.slow.Swap(true) {
		p.warn(fmt.Sprintf("%s: fell behind the job: %d steps and events were dropped", p.Name, b.Dropped))
	}
	p.queue.written(events)
	if len(b.Steps) > 0 {
		p.recent = append(p.recent, timedMark{steps, time.Now()})
	}
	for len(p.recent) > 0 && time.Since(p.recent[0].at) >= p.Holds {
		p.queue.written(p.recent[0].mark)
		p.recent = p.recent[1:]
	}
	return true
}

// retry runs call, which invokes one of the view's methods, with backoff until it succeeds or ctx is done. It
// reports whether call succeeded. After the job has ended, it gives up after endTries failures.
func (p *pump) retry(ctx context.Context, call func(context.Context) error) bool {
	backoff := retry.Backoff{First: firstPause, Max: lastPause}
	for failures := 1; ctx.Err() == nil; failures++ {
		ended := p.queue.ended()
		within, cancel := p.extension.within(ctx, callTimeout, errHangs)
		err := call(within)
		if err != nil && within.Err() != nil {
			err = context.Cause(within)
		}
		cancel()
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		p.warnOnce("%v; the job continues", err)
		if ended && failures >= endTries {
			return false
		}
		p.backoff(ctx, max(backoff.Delay(failures), retry.Requested(err)), ended)
	}
	return false
}

// backoff waits between two attempts. It returns early if the job ends during the wait.
func (p *pump) backoff(ctx context.Context, pause time.Duration, ended bool) {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	for {
		if p.queue.ended() != ended {
			return
		}
		select {
		case <-p.queue.wake:
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}
