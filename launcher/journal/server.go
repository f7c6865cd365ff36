package journal

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/words"
)

const (
	// gatherFor is how long a long-poll request waits for further lines, to batch them into one response.
	gatherFor = 20 * time.Millisecond
	// StayFor is how long a finished job's launcher waits for streaming clients, such as gorun logs -f, to read the
	// remaining output. A client that has sent no request for this long counts as gone.
	StayFor = 2 * time.Second
)

// maxFollowers is the number of streaming clients above which a Server forgets the idle ones.
const maxFollowers = 64

// A Server handles other processes' requests to read a job's output and events, or to stop, resize or drain it.
// Slow clients never block the job.
type Server struct {
	Backlog     *Backlog
	EventLog    *EventLog
	Now         func() time.Time // the job's clock; nil for this host's
	live        func() string    // returns the current progress line
	grace       time.Duration
	post        func(job.Event) error
	checkResize func(np int) (was int, err error)                   // checks a resize
	checkDrain  func(q control.DrainRequest) (done bool, err error) // checks a drain or its undo

	mu        sync.Mutex
	followers map[string]*follower
	changed   chan struct{} // closed when a follower is gone
}

// A follower is a client that streams a job's output or events by long polling, such as gorun logs -f.
type follower struct {
	held int       // its pending requests
	seen time.Time // when it was last answered
}

// NewServer returns a server for the job called name. From now on, everything that out displays is also stored at
// the path file. grace is how long the job may take to end after a stop request. The server forwards requests to
// the job by calling post, after validating resize requests with checkResize and drain requests with checkDrain.
func NewServer(
	file, name string, out *Output, grace time.Duration, post func(job.Event) error,
	checkResize func(np int) (int, error), checkDrain func(control.DrainRequest) (bool, error),
) (*Server, error) {
	b, err := NewBacklog(file, BacklogBytes)
	if err != nil {
		return nil, err
	}
	out.Kept = b
	return &Server{
		Backlog: b, EventLog: newEventLog(name), live: out.now, grace: grace, post: post, checkResize: checkResize, checkDrain: checkDrain,
		followers: map[string]*follower{}, changed: make(chan struct{}),
	}, nil
}

// Steering returns the server's request handlers.
func (d *Server) Steering() control.Steering {
	return control.Steering{Log: d.log, Events: d.events, Stop: d.stop, Resize: d.resize, Drain: d.drain, Leave: d.leave}
}

// log handles a request for output lines.
func (d *Server) log(ctx context.Context, q control.LogRequest) control.LogReply {
	want := func(from control.Origin, rank int) bool {
		if from == control.FromGorun {
			return q.Notes
		}
		return q.Rank == nil || *q.Rank == rank
	}
	if q.Last != nil {
		q.From = d.Backlog.last(*q.Last, want)
	}
	defer d.follow(q.Follower)()
	if q.Hold > 0 {
		held, cancel := context.WithTimeout(ctx, q.Hold)
		defer cancel()
		if d.Backlog.wait(held, q.From) {
			gather := time.NewTimer(gatherFor)
			defer gather.Stop()
			select {
			case <-gather.C:
			case <-held.Done():
			}
		}
	}
	var r control.LogReply
	r.Lines, r.Next, r.Missed = d.Backlog.read(q.From, want)
	r.Live = d.live()
	ended := false
	if r.After, ended = d.Backlog.after(); ended && r.Next >= r.After {
		r.End = d.EventLog.Ending()
	}
	return r
}

// events handles a request for events.
func (d *Server) events(ctx context.Context, q control.EventsRequest) control.EventsReply {
	defer d.follow(q.Follower)()
	held, cancel := context.WithTimeout(ctx, q.Hold)
	defer cancel()
	r := d.EventLog.read(held, q.From)
	now := time.Now
	if d.Now != nil {
		now = d.Now
	}
	r.Age = d.EventLog.age(now())
	return r
}

// stop forwards a stop request to the job.
func (d *Server) stop(q control.StopRequest) (control.StopReply, error) {
	err := d.post(job.StopAsked{Signal: syscall.SIGTERM, By: visitorName(q.By), Now: q.Now})
	return control.StopReply{Grace: d.grace}, err
}

// resize checks a resize request and forwards it to the job.
func (d *Server) resize(q control.ResizeRequest) (control.ResizeReply, error) {
	was, err := d.checkResize(q.Ranks)
	if errors.Is(err, control.ErrLater) {
		return control.ResizeReply{}, err
	}
	if err != nil {
		return control.ResizeReply{Ranks: was, Refused: words.Line(err.Error())}, nil
	}
	return control.ResizeReply{Ranks: was}, d.post(job.ResizeAsked{NP: q.Ranks, By: visitorName(q.By)})
}

// drain checks a drain request and forwards it to the job.
func (d *Server) drain(q control.DrainRequest) (control.DrainReply, error) {
	done, err := d.checkDrain(q)
	_, absent := errors.AsType[job.Unused](err)
	if !q.Undo && (err != nil || done) || absent {
		r := control.DrainReply{Absent: absent, Done: done}
		if err != nil {
			r.Refused = words.Line(err.Error())
		}
		if absent && q.Closed { // an agent may still be starting there
			return r, d.post(job.DrainAsked{Host: q.Host, By: visitorName(q.By), Closed: true})
		}
		return r, nil
	}
	return control.DrainReply{}, d.post(job.DrainAsked{Host: q.Host, By: visitorName(q.By), Undo: q.Undo, Closed: q.Closed})
}

// visitorName sanitizes a client's user name for display.
func visitorName(by string) string { return cmp.Or(words.Line(by[:min(len(by), 128)]), "somebody") }

// follow records that the named streaming client has a request pending. The caller must call answered after
// responding.
func (d *Server) follow(name string) (answered func()) {
	if name == "" {
		return func() {}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.followers[name]
	if f == nil && len(d.followers) >= maxFollowers {
		for other, o := range d.followers { // purge followers that left without notice
			if o.held == 0 && time.Since(o.seen) > StayFor {
				delete(d.followers, other)
			}
		}
	}
	if f == nil {
		f = &follower{}
		d.followers[name] = f
	}
	f.held++
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		f.held--
		f.seen = time.Now()
	}
}

// Followers returns the number of clients that are streaming the job's output or events.
func (d *Server) Followers() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.followers)
}

// leave forgets a streaming client that has disconnected.
func (d *Server) leave(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.followers, name)
	close(d.changed)
	d.changed = make(chan struct{})
}

// Finish publishes v, the job's final result, to all clients, and marks the end of the job's output and events.
func (d *Server) Finish(v job.Verdict, now time.Time) {
	d.EventLog.over(v, now)
	d.Backlog.end()
}

// Close publishes the job's result, as Finish does, and then waits up to StayFor for streaming clients to receive
// it.
func (d *Server) Close(v job.Verdict) {
	d.Finish(v, time.Now())
	late := time.NewTimer(StayFor)
	defer late.Stop()
	for {
		some, changed := d.following()
		if !some {
			return
		}
		select {
		case <-changed:
		case <-late.C:
			return
		}
	}
}

// following forgets idle streaming clients and reports whether any clients remain. The returned channel is closed
// when the next one leaves.
func (d *Server) following() (some bool, changed <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, f := range d.followers {
		if f.held == 0 && time.Since(f.seen) > StayFor {
			delete(d.followers, name)
		}
	}
	return len(d.followers) > 0, d.changed
}
