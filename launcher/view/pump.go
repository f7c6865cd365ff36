package view

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	gatherFor  = 200 * time.Millisecond // steps come together; events don't wait
	idleEvery  = time.Second            // between two empty batches
	callWithin = 30 * time.Second       // for one call of a view
	firstPause = 100 * time.Millisecond // after an error; it doubles
	lastPause  = 30 * time.Second
	endTries   = 3 // errors in a row after which a job that has ended gives a view up

	// EndWithin is how long all views together may take at the end of a job, unless one calls Extend.
	EndWithin = 5 * time.Second
)

var errHangs = errors.New("no answer within " + words.Lasted(callWithin))

// feed is one view of a set, and what waits for it.
type feed struct {
	Source
	queue *queue
	warn  func(string)
	told  atomic.Bool // the user has read of an error
	slow  atomic.Bool // and of drops

	leeway leeway
}

// complain tells the user of a view's first error, and of no other.
func (f *feed) complain(format string, args ...any) {
	if !f.told.Swap(true) {
		f.warn(f.Name + ": " + words.Line(fmt.Sprintf(format, args...)))
	}
}

// pump carries batches from a queue to its view, for as long as this process shows that view.
type pump struct {
	*feed
	life  context.Context    // ends when the view is closed, or given up
	yield context.CancelFunc // another keeper goes on
	abort context.CancelFunc // even Close has to return
	done  chan struct{}

	// These belong to run.
	view   View
	recent []aging // marks of steps that the view may still hold
}

// aging is a mark, and when the view took what it covers.
type aging struct {
	mark job.Mark
	at   time.Time
}

// startPump opens the view once the pump before it, which may be nil, has closed it.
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
		opened := p.insist(turn, func(ctx context.Context) (err error) {
			p.view, err = p.Open(ctx, run)
			return err
		})
		if !opened {
			return
		}
		p.run(turn)
		closing, cancel := p.leeway.within(life, EndWithin, context.DeadlineExceeded)
		defer cancel()
		if err := p.view.Close(closing); err != nil && life.Err() == nil {
			p.complain("%v", err)
		}
	}()
	return p
}

// run shows batches until the last, or until ctx ends.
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

// show has the view take a batch, and says whether it did.
func (p *pump) show(ctx context.Context, b Batch) bool {
	var steps, events job.Mark
	if n := len(b.Steps); n > 0 {
		steps.Generation, steps.Step = b.Steps[n-1].Generation, b.Steps[n-1].Step
	}
	if n := len(b.Events); n > 0 {
		events.Event = b.Events[n-1].T
	}
	if !p.insist(ctx, func(ctx context.Context) error { return p.view.Show(ctx, b) }) {
		p.queue.giveBack(b)
		return false
	}
	if b.Dropped > 0 && !p.slow.Swap(true) {
		p.warn(fmt.Sprintf("%s: has not kept up with the job: %d steps and events are missing there", p.Name, b.Dropped))
	}
	p.queue.written(events)
	if len(b.Steps) > 0 {
		p.recent = append(p.recent, aging{steps, time.Now()})
	}
	for len(p.recent) > 0 && time.Since(p.recent[0].at) >= p.Holds {
		p.queue.written(p.recent[0].mark)
		p.recent = p.recent[1:]
	}
	return true
}

// insist calls the view until it succeeds, and says whether it did. Once the job has ended it soon gives up.
func (p *pump) insist(ctx context.Context, call func(context.Context) error) bool {
	for failures, pause := 0, firstPause; ctx.Err() == nil; pause = min(2*pause, lastPause) {
		ended := p.queue.ended()
		within, cancel := p.leeway.within(ctx, callWithin, errHangs)
		err := call(within)
		if err != nil && within.Err() != nil {
			err = context.Cause(within)
		}
		cancel()
		if err == nil || ctx.Err() != nil {
			return err == nil
		}
		p.complain("%v; the job goes on", err)
		failures++
		if ended && failures >= endTries {
			return false
		}
		p.rest(ctx, pause, ended)
	}
	return false
}

// rest waits between two attempts. The end of the job cuts that short, once.
func (p *pump) rest(ctx context.Context, pause time.Duration, ended bool) {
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
