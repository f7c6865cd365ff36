package steer

import (
	"context"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	stopMargin = 10 * time.Second       // extra time for a job to end after its grace period
	stopPoll   = 500 * time.Millisecond // progress refresh interval
)

// Stop stops a job, as a signal to its launcher would, and waits until it has ended. It prints progress to stderr
// and the result to stdout. If now is set, the ranks are killed immediately. by identifies the requester in
// messages.
func Stop(ctx context.Context, f Found, now bool, by string, stdout, stderr *os.File) error {
	v, seen, err := f.subscribe(ctx)
	if err != nil {
		return err
	}
	defer v.Close()
	asked, err := v.Stop(ctx, control.StopRequest{Now: now, By: by})
	if err != nil {
		return f.unanswered(err)
	}
	w := waitSpec{
		what: fmt.Sprintf("job %s is stopping", f.Job), within: asked.Grace + stopMargin,
		late: fmt.Sprintf("has not ended within %v: gorun stop --now %s kills its ranks immediately", asked.Grace+stopMargin, f.Job),
	}
	if now {
		w.within = stopMargin
		w.late = fmt.Sprintf("has not ended within %v: kill -KILL %d on host %s ends it", stopMargin, f.PID, f.Host)
	}
	end, err := f.wait(ctx, v, seen, w, stdout, stderr)
	if err != nil {
		return err
	}
	line := end.Line
	if end.Status == control.StatusCheckpoint { // the job stopped but failed to save its checkpoint
		return &words.Refusal{Status: end.Status, Text: line}
	}
	if end.OK {
		line = fmt.Sprintf("job %s had already finished: %s", f.Job, line)
	}
	_, err = fmt.Fprintln(stdout, line)
	return err
}

// subscribe connects to the job and starts following its new events.
func (f Found) subscribe(ctx context.Context) (*control.Visitor, control.EventsReply, error) {
	v, err := f.Visit(ctx)
	if err != nil {
		return nil, control.EventsReply{}, err
	}
	r, err := v.Events(ctx, control.EventsRequest{From: math.MaxUint64, Follower: v.Name()})
	if err != nil {
		v.Close()
		return nil, r, f.unanswered(err)
	}
	return v, r, nil
}

// A waitSpec tells [Found.wait] which job event to wait for, for how long, and what to print meanwhile.
type waitSpec struct {
	what   string // label of the progress line
	within time.Duration
	late   string                   // error text on timeout
	done   func(control.Event) bool // nil to wait for the job's end
}

// wait prints a job's events as they occur, starting after r, the reply that subscribe returned. It returns nil as
// soon as w.done matches an event. If the job ends first, it returns how the job ended and leaves it to the caller
// to print that.
func (f Found) wait(ctx context.Context, v *control.Visitor, r control.EventsReply, w waitSpec, stdout, stderr *os.File) (*control.End, error) {
	o, err := journal.NewOutput(journal.NewSink(stdout), journal.NewSink(stderr), journal.Manner{})
	if err != nil {
		return nil, err
	}
	done := false
	for began := time.Now(); r.End == nil && !done; {
		took := time.Since(began)
		if took > w.within {
			_ = o.Close() // only progress was written
			return nil, &words.Refusal{Status: control.StatusTemporary, Text: fmt.Sprintf("job %s %s", f.Job, w.late)}
		}
		o.Progress(fmt.Sprintf("%s · %s of at most %s", w.what, words.Lasted(took), words.Lasted(w.within)))
		if r, err = v.Events(ctx, control.EventsRequest{From: r.Next, Follower: v.Name(), Hold: stopPoll}); err != nil {
			_ = o.Close() // only progress was written
			return nil, f.unanswered(err)
		}
		for _, e := range r.Events {
			if e.Event != control.EventEnd {
				o.Note(journal.EventLine(e))
			}
			done = done || w.done != nil && w.done(e)
		}
	}
	if err := o.Close(); err != nil {
		return nil, err
	}
	if done {
		return nil, nil
	}
	return r.End, nil
}
