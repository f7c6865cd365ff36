package dist

import (
	"context"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/gorun-ml/gorun/collective"
	"github.com/gorun-ml/gorun/collective/transport"
	"github.com/gorun-ml/gorun/internal/sys/panics"
	"github.com/gorun-ml/gorun/worker"
)

// link connects the program's goroutine to worker.Run, which runs on a second goroutine:
//
//	program   compute ── do(f) ── compute ───────────────────── do(f) …
//	worker    idle ─────────────────────── rank lost ── sync ── idle …
//
// Only the goroutine that holds the session may use it and the snapshot. The program borrows it for the duration of
// f, which needs no goroutine switch. The worker takes it back when the generation ends. So ranks recover, and save
// emergency checkpoints, even while the program computes.
type link struct {
	join       chan bool                // receives true to join the job, or false if the program ends without having joined
	idle       chan session             // holds the session while no goroutine uses it
	failed     chan error               // a borrower sends an error instead of returning the session, which ends it
	last       chan func(session) error // the program's last request, which runs again in every later generation
	ended      chan struct{}            // closed when worker.Run has returned
	joined     atomic.Bool              // the program has made a request, and so has sent to join
	closing    atomic.Bool              // the program decides how the process ends
	generation atomic.Uint64            // of the newest session
	status     int
	exit       func(status int)
}

// session is this rank's worker.Session, with its context, for one generation (a period with fixed membership).
type session struct {
	*worker.Session
	ctx      context.Context
	comm     *collective.Comm // in the order of the program's ranks
	operands *operands
	overlaps bool // all-reduces wait for a network; through shared memory, they need the cores that compute
}

// operands is the memory for a step's small all-reduces. Local variables would escape to the heap.
type operands struct {
	signals signalVector
	sums    [2]float64
}

func newLink(snap *snapshot, background func(func(context.Context) error) int, exit func(int)) *link {
	l := &link{
		join: make(chan bool, 1), idle: make(chan session, 1), failed: make(chan error, 1),
		last: make(chan func(session) error, 1), ended: make(chan struct{}), exit: exit,
	}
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
// lends the program the session of each generation.
func (l *link) run(ctx context.Context, snap *snapshot) error {
	select {
	case join := <-l.join:
		if !join {
			return nil
		}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	var last func(session) error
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
		current := session{s, ctx, comm, new(operands), comm.Size() > 1 && !slices.Contains(comm.Algorithms(), "shared")}
		if last == nil {
			if last, err = l.lend(current); err != nil {
				return err
			}
		}
		return last(current)
	})
}

// lend lets other goroutines borrow s until it ends or the program makes its last request. When lend returns, no
// other goroutine holds s. It may return both a request and an error.
func (l *link) lend(s session) (last func(session) error, err error) {
	l.idle <- s
	select {
	case err = <-l.failed:
		return nil, err
	case last = <-l.last:
	case <-s.ctx.Done():
		err = context.Cause(s.ctx)
	}
	select {
	case <-l.idle:
	case err = <-l.failed:
	}
	return last, err
}

// borrow waits for a session that has not ended. It reports false if worker.Run has returned.
func (l *link) borrow() (session, bool) {
	if !l.joined.Swap(true) {
		l.join <- true
	}
	for {
		select {
		case s := <-l.idle:
			if s.ctx.Err() == nil {
				return s, true
			}
			l.failed <- context.Cause(s.ctx)
		case <-l.ended:
			return session{}, false
		}
	}
}

// try runs f with the session, and returns f's error, which ends the session. If no session is active, f runs in the
// next one. The result alive is false if worker.Run has returned, so that f could not run.
func (l *link) try(f func(session) error) (alive bool, err error) {
	s, alive := l.borrow()
	if !alive {
		return false, nil
	}
	defer func() {
		if value := recover(); value != nil {
			err = panics.New(value) // worker.Run resumes the panic after the emergency checkpoint
		}
		if err != nil {
			l.failed <- err
		} else {
			l.idle <- s
		}
	}()
	return true, f(s)
}

// do runs f with the session, and reports whether f succeeded. If f fails, do returns only once the job has recovered.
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

// read runs f with exclusive access to the session and the snapshot. f must not communicate with other ranks.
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
// the process's exit status. It must be called at most once.
func (l *link) finish(last func(session) error) (status int) {
	l.closing.Store(true)
	if !l.joined.Swap(true) {
		l.join <- false
	}
	l.last <- last
	<-l.ended
	return l.status
}

// disagreement is an error for a mismatch between ranks. It fails the job with exit status 76.
type disagreement struct{ error }

func (disagreement) Is(target error) bool { return target == transport.ErrMismatch }
