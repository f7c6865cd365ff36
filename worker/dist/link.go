package dist

import (
	"context"
	"runtime"
	"sync/atomic"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/worker"
)

// link connects the program's goroutine to worker.Run, which runs on a second goroutine:
//
//	program   compute ── do(f) ┄┄┄┄┄┄┄ compute ───────────────── do(f) …
//	worker    idle ──────────── f ──── idle ── rank lost ── sync ── idle …
//
// Only the worker's goroutine uses the session and the snapshot. It uses the program's memory only inside f,
// while the program waits. So ranks recover, and save emergency checkpoints, even while the program computes.
type link struct {
	requests   chan request
	ended      chan struct{} // closed when worker.Run has returned
	joined     atomic.Bool   // the program has made a request, which joins the job
	closing    atomic.Bool   // the program decides how the process ends
	generation atomic.Uint64 // of the newest session
	status     int
	exit       func(status int)
}

// session is this rank's worker.Session, with its context, for one generation (a period with fixed membership).
type session struct {
	*worker.Session
	ctx  context.Context
	comm *collective.Comm // in the order of the program's ranks
}

// request is a function that the user's program sends to the goroutine of worker.Run. If it returns an error, the
// session ends.
type request struct {
	run  func(session) error // nil if the program ends without having joined the job
	done chan error          // nil for the program's last request, which runs again in every later generation
}

func newLink(snap *snapshot, background func(func(context.Context) error) int, exit func(int)) *link {
	l := &link{requests: make(chan request), ended: make(chan struct{}), exit: exit}
	go func() { // joined by finish, unless it ends the process
		defer close(l.ended)
		l.status = background(func(ctx context.Context) error { return l.run(ctx, snap) })
		if !l.closing.Load() {
			exit(l.status)
		}
	}()
	return l
}

// run is the body of the worker's goroutine. It joins the job when the program's first request arrives, and then
// serves requests, across recoveries.
func (l *link) run(ctx context.Context, snap *snapshot) error {
	var next *request
	select {
	case r := <-l.requests:
		next = &r
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if next.run == nil {
		return nil
	}
	return worker.Run(ctx, &worker.State{Foreign: snap}, func(ctx context.Context, s *worker.Session) error {
		comm, err := snap.synchronize(s)
		if err != nil {
			return err
		}
		if comm != s.Comm() {
			defer comm.Close()
		}
		if err := snap.saveEnded(s); err != nil { // in case the last generation was interrupted while it saved
			return err
		}
		l.generation.Store(s.Generation())
		for {
			if next == nil {
				select {
				case r := <-l.requests:
					next = &r
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			}
			err := next.run(session{s, ctx, comm})
			if next.done == nil {
				return err
			}
			next.done <- err
			next = nil
			if err != nil {
				return err
			}
		}
	})
}

// try runs f on the goroutine of worker.Run, and returns f's error. If no session is active, f runs in the next
// one. The result alive is false if worker.Run returned before f finished.
func (l *link) try(f func(session) error) (alive bool, err error) {
	l.joined.Store(true)
	r := request{f, make(chan error, 1)}
	select {
	case l.requests <- r:
	case <-l.ended:
		return false, nil
	}
	select {
	case err := <-r.done:
		return true, err
	case <-l.ended:
		return false, nil
	}
}

// do runs f on the goroutine of worker.Run, which owns the session, and reports whether f succeeded. If f fails, do
// returns only once the job has recovered.
func (l *link) do(f func(session) error) bool {
	alive, err := l.try(f)
	if !alive {
		runtime.Goexit() // exit has been called
	}
	if err != nil {
		l.read(func(session) {})
	}
	return err == nil
}

// retry calls do until f succeeds. It ends when the job does, because each failure ends a generation.
func (l *link) retry(f func(session) error) {
	for !l.do(f) {
	}
}

// read runs f on the goroutine of worker.Run, the only goroutine that may use the session and the snapshot of the
// training state. f must not communicate with other ranks.
func (l *link) read(f func(session)) {
	l.do(func(s session) error {
		f(s)
		return nil
	})
}

// fail ends the process with err. It does not return.
func (l *link) fail(err error) { l.retry(func(session) error { return err }) }

// abort ends this rank's worker.Run with err, which reports the failure to the job. Unlike fail, it returns, and
// leaves it to the user's program to exit.
func (l *link) abort(err error) { l.finish(func(session) error { return err }) }

// finish sends the program's last request to the worker's goroutine, waits for worker.Run to return, and returns
// the process's exit status.
func (l *link) finish(last func(session) error) (status int) {
	l.closing.Store(true)
	if !l.joined.Load() {
		last = nil
	}
	select {
	case l.requests <- request{run: last}:
	case <-l.ended:
	}
	<-l.ended
	return l.status
}

// disagreement is an error for a mismatch between ranks. It fails the job with exit status 76.
type disagreement struct{ error }

func (disagreement) Is(target error) bool { return target == transport.ErrMismatch }
