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
	// gatherFor lets lines come together that a held request is answered with.
	gatherFor = 20 * time.Millisecond
	// StayFor is how long a launcher whose job has ended waits for those who follow it to
	// hear the rest and leave, and how recently they must have asked.
	StayFor = 2 * time.Second
)

// mostFollowers are known before those that ask no more are looked for.
const mostFollowers = 64

// Server answers those who ask about a job, or ask it to stop, from other processes. Nobody
// who asks slowly holds up the job.
type Server struct {
	Backlog  *Backlog
	EventLog *EventLog
	Now      func() time.Time // the job's clock; nil for this host's
	live     func() string    // the progress right now
	grace    time.Duration
	tell     func(job.Event) error
	may      func(np int) (was int, err error)                   // the job have so many ranks
	mayGo    func(q control.DrainRequest) (done bool, err error) // ranks leave a host, or come back

	mu        sync.Mutex
	followers map[string]*follower
	changed   chan struct{} // closed when a follower is gone
}

// follower is one that asks again and again.
type follower struct {
	held int       // of its requests
	seen time.Time // when it was last answered
}

// NewServer keeps what out shows in a file from now on.
func NewServer(file, name string, out *Output, grace time.Duration, tell func(job.Event) error, may func(np int) (int, error), mayGo func(control.DrainRequest) (bool, error)) (*Server, error) {
	b, err := NewBacklog(file, BacklogBytes)
	if err != nil {
		return nil, err
	}
	out.Kept = b
	return &Server{
		Backlog: b, EventLog: newEventLog(name), live: out.now, grace: grace, tell: tell, may: may, mayGo: mayGo,
		followers: map[string]*follower{}, changed: make(chan struct{}),
	}, nil
}

// Steering is its answers by question.
func (d *Server) Steering() control.Steering {
	return control.Steering{Log: d.log, Events: d.events, Stop: d.stop, Resize: d.resize, Drain: d.drain, Leave: d.leave}
}

// log answers with lines.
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

// events answers with what has happened.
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

// stop passes on that somebody wants the job to stop.
func (d *Server) stop(q control.StopRequest) (control.StopReply, error) {
	err := d.tell(job.StopAsked{Signal: syscall.SIGTERM, By: visitorName(q.By), Now: q.Now})
	return control.StopReply{Grace: d.grace}, err
}

// resize passes on that somebody wants another number of ranks.
func (d *Server) resize(q control.ResizeRequest) (control.ResizeReply, error) {
	was, err := d.may(q.Ranks)
	if errors.Is(err, control.ErrLater) {
		return control.ResizeReply{}, err
	}
	if err != nil {
		return control.ResizeReply{Ranks: was, Refused: words.Line(err.Error())}, nil
	}
	return control.ResizeReply{Ranks: was}, d.tell(job.ResizeAsked{NP: q.Ranks, By: visitorName(q.By)})
}

// drain passes on that somebody wants ranks to leave a host.
func (d *Server) drain(q control.DrainRequest) (control.DrainReply, error) {
	done, err := d.mayGo(q)
	_, absent := errors.AsType[job.Unused](err)
	if !q.Undo && (err != nil || done) || absent {
		r := control.DrainReply{Absent: absent, Done: done}
		if err != nil {
			r.Refused = words.Line(err.Error())
		}
		if absent && q.Closed { // an agent may be on its way from there
			return r, d.tell(job.DrainAsked{Host: q.Host, By: visitorName(q.By), Closed: true})
		}
		return r, nil
	}
	return control.DrainReply{}, d.tell(job.DrainAsked{Host: q.Host, By: visitorName(q.By), Undo: q.Undo, Closed: q.Closed})
}

// visitorName is who asks, as it is shown.
func visitorName(by string) string { return cmp.Or(words.Line(by[:min(len(by), 128)]), "somebody") }

// follow notes that a follower is waiting for an answer. The caller says when it has one.
func (d *Server) follow(name string) (answered func()) {
	if name == "" {
		return func() {}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	f := d.followers[name]
	if f == nil && len(d.followers) >= mostFollowers {
		for other, o := range d.followers { // those that went without a word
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

// Followers is how many follow the job.
func (d *Server) Followers() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.followers)
}

// leave forgets a follower.
func (d *Server) leave(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.followers, name)
	close(d.changed)
	d.changed = make(chan struct{})
}

// Finish tells all how the job has ended.
func (d *Server) Finish(v job.Verdict, now time.Time) {
	d.EventLog.over(v, now)
	d.Backlog.end()
}

// Close tells all how the job has ended, and waits a moment for those who follow it to have
// heard of it.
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

// following says whether there is a follower, and forgets those that ask no more. The channel
// is closed when another is gone.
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
