package steer

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/journal"
)

const (
	attachLines   = 10                     // earlier lines to show on attaching
	attachPoll    = 500 * time.Millisecond // progress refresh interval on a terminal
	detachTimeout = time.Second            // how long detaching waits for a blocked terminal
)

// errDetached is the cause with which Attach cancels its context when the user detaches from the job with a signal.
var errDetached = errors.New("detached")

// StatusDetached is the exit status of gorun attach after Ctrl-C.
const StatusDetached = 130

// Attach shows a job's output as the terminal that started the job does. It returns the job's exit status when the
// job ends. A signal detaches and leaves the job running.
func Attach(ctx context.Context, f Found, signals <-chan os.Signal, stdout, stderr *os.File) (status int, err error) {
	v, err := f.Visit(ctx)
	if err != nil {
		return 0, err
	}
	defer v.Close()
	// A blocked terminal delays only this command.
	o, err := journal.NewOutput(journal.NewSink(stdout), journal.NewSink(stderr), journal.Manner{Waits: true})
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var end *control.End
	var failed error
	over := make(chan struct{})
	go func() {
		defer close(over)
		end, failed = follow(ctx, v, o)
	}()
	select {
	case <-over:
	case <-signals:
		cancel(errDetached)
		late := time.NewTimer(detachTimeout)
		defer late.Stop()
		select {
		case <-over:
		case <-late.C: // follow is blocked on the terminal, but the process is about to exit
			return StatusDetached, o.Close(detached(f))
		}
	}
	switch {
	case errors.Is(failed, errDetached):
		return StatusDetached, o.Close(detached(f))
	case failed != nil:
		_ = o.Close() // the other error is more important
		return 0, f.unanswered(failed)
	case !end.OK:
		return end.Status, o.Close("gorun: " + end.Line)
	case end.Line != "":
		return end.Status, o.Close(end.Line)
	}
	return end.Status, o.Close()
}

func detached(f Found) string {
	return "gorun: job " + f.Job + " is still running: gorun attach " + f.Job + " shows it again, gorun stop " + f.Job + " stops it"
}

// follow copies a job's output to o, starting with the last few lines, until the job ends.
func follow(ctx context.Context, v *control.Visitor, o *journal.Output) (*control.End, error) {
	last := attachLines
	q := control.LogRequest{Last: &last, Notes: true, Follower: v.Name()}
	for {
		r, err := v.Log(ctx, q)
		if err != nil {
			return nil, err
		}
		if r.Missed > 0 {
			line := []byte("gorun: " + missing(r.Missed) + "\n")
			o.Rank(o.Stderr, -1, line, line)
		}
		for _, l := range r.Lines {
			to := o.Stderr
			if l.Origin == control.FromStdout {
				to = o.Stdout
			}
			o.Rank(to, l.Rank, l.Text, l.Text)
		}
		if r.End != nil {
			return r.End, nil
		}
		o.Progress(r.Live)
		q.From, q.Last, q.Hold = r.Next, nil, holdFor
		if o.Stderr.Terminal {
			q.Hold = attachPoll
		}
	}
}
