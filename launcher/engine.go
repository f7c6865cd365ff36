package launcher

import (
	"context"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/rendezvous"
	"github.com/gorun-ml/gorun/launcher/hosts"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
	"github.com/gorun-ml/gorun/launcher/process"
	"github.com/gorun-ml/gorun/launcher/view"
)

// starter starts and ends candidates: the boundary between decisions and processes. An
// agent is one.
type starter interface {
	start(o process.Spec) (pid int, err error)
	signal(member string, s syscall.Signal)
	isLocal(member string) bool // it runs on this host
	label(member string, rank int)
	end(host string) // another host's agent
	use(host, agent string)
	dismiss(agent string)
	endAll() // agents that have joined
}

// engine carries a job from its first rank to its verdict: it takes in events one at a time, has the
// job decide, and does what the job says. A launcher has one. Each keeper of a detached job has one
// too, and all of them take in the same events in the same order.
//
//	workers, agents, signals ──► hear ──► agree ──► take ──► job
//	what is due, who hangs ─────────────────┘         └────► processes, other hosts, people
type engine struct {
	store    rendezvous.Store
	agent    starter
	command  func(control.Command) error
	order    func(job.Start) (process.Spec, error)
	joined   func(host string, hello control.AgentHello)
	out      *journal.Output
	eventLog *journal.EventLog
	plain    bool                                        // no live line
	stops    <-chan os.Signal                            // that are to pause the job; nil for none
	pause    func(members []string)                      // stops those that live, and this process; returns when all goes on
	share    func(job.Event) error                       // has the engines of all keepers take in an event; nil where there is one
	leads    atomic.Bool                                 // of several, this one has events shared
	look     func(context.Context) ([]hosts.Host, error) // finds free slots in the cluster; nil where there is none
	atEnd    func()                                      // called once the job is over, with mu held; may be nil

	events  chan job.Event
	changed chan struct{} // one token if another has taken in an event for it
	over    chan struct{} // closed with the job

	mu       sync.Mutex
	job      *job.Job // nil until it begins
	stalls   *job.Stalls
	paces    *job.Paces
	metrics  *journal.MetricsFile
	views    *view.Set
	reports  *journal.StepReports
	clocks   journal.Clocks
	values   *control.Values           // the last of each name that was reported
	news     map[string]control.Report // the newest of each rank that others don't know yet
	progress *journal.Progress
	rate     journal.Throughput
	moved    bool // since the live line was written
	clock    running
	sentOn   signalAt  // the last user signal that ranks were sent
	at       time.Time // of the newest event, by the clock of who has shared it
	applied  time.Time // when that was, by this clock
	stale    bool      // that was long ago: this engine has just joined others
}

func newEngine() *engine {
	return &engine{
		events: make(chan job.Event, 1024), changed: make(chan struct{}, 1), over: make(chan struct{}),
		reports: journal.NewStepReports(), clocks: journal.Clocks{}, news: map[string]control.Report{}, stalls: job.NewStalls(0), paces: job.NewPaces(0),
	}
}

// tell hands an event to watch. After the job's end it does nothing.
func (e *engine) tell(ev job.Event) {
	select {
	case e.events <- ev:
		return
	default:
	}
	select {
	case e.events <- ev:
	case <-e.over:
	}
}

// supervise runs a job that no other engine has a part in, from its first rank to its end.
func (e *engine) supervise(ctx context.Context, j *job.Job) job.Verdict {
	e.mu.Lock()
	e.begin(j, e.time())
	e.mu.Unlock()
	e.watch(ctx)
	e.mu.Lock()
	defer e.mu.Unlock()
	for { // reports that were on their way
		select {
		case ev := <-e.events:
			if r, ok := ev.(job.Reported); ok {
				j.Count(r.Report)
				e.report(r.Report)
			}
			continue
		default:
		}
		break
	}
	e.completed(e.reports.Rest())
	return j.Verdict(time.Now())
}

// begin starts the first ranks of its job. It is called with mu held.
func (e *engine) begin(j *job.Job, at time.Time) {
	e.job, e.progress = j, journal.NewProgress(j.Started)
	e.metrics.Begin(j.Started)
	e.passes(at)
	e.act(j.Begin(at), at)
}

// watch has all that is due decided, until the job or ctx is over.
func (e *engine) watch(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	look := time.NewTicker(e.stalls.Every())
	defer look.Stop()
	pace := time.NewTicker(job.PaceEvery)
	defer pace.Stop()
	for !e.isOver() {
		timer.Reset(e.untilDeadline())
		select {
		case ev := <-e.events:
			_ = e.hear(ev) // alone it can't fail
		case <-e.stops:
			e.mu.Lock()
			e.clock.pause(func() { e.pause(e.job.Living()) })
			e.mu.Unlock()
		case <-timer.C:
			_ = e.agree(job.Tick{}) // else who leads then does
		case <-look.C:
			e.find(func(now time.Time) []job.Event { return e.stalls.Find(e.job, now) })
		case <-pace.C:
			e.find(func(now time.Time) []job.Event { return e.paces.Find(e.job, now) })
		case <-e.changed:
		case <-e.over:
		case <-ctx.Done():
			return
		}
		e.mu.Lock()
		e.show()
		e.mu.Unlock()
	}
}

// find has all know of ranks that hang, or are slow.
func (e *engine) find(look func(now time.Time) []job.Event) {
	var found []job.Event
	e.ask(func() {
		if e.decides() {
			found = look(e.time())
		}
	})
	for _, ev := range found {
		_ = e.agree(ev) // else who leads then finds it too
	}
}

// decides says whether this engine has events taken in, as one of several does.
func (e *engine) decides() bool { return e.share == nil || e.leads.Load() }

// agree has all engines of the job take in an event.
func (e *engine) agree(ev job.Event) error {
	if e.share != nil {
		return e.share(ev)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	now := e.time()
	e.passes(now)
	e.take(ev, now)
	return nil
}

// take has the job decide on an event, and does what it says. It returns whether anything was decided.
// It is called with mu held.
func (e *engine) take(ev job.Event, at time.Time) (decided bool) {
	acts := e.decide(ev, at)
	e.act(acts, at)
	return len(acts) > 0
}

func (e *engine) decide(ev job.Event, at time.Time) []job.Act {
	acts := e.job.Handle(ev, at)
	e.eventLog.See(ev, acts, e.job, e.shown(at))
	return acts
}

// act does what the job decided. What comes of it is decided on at once, before other events.
func (e *engine) act(acts []job.Act, at time.Time) {
	for len(acts) > 0 {
		a := acts[0]
		acts = acts[1:]
		var then job.Event
		switch a := a.(type) {
		case job.Start:
			o, err := e.order(a)
			pid := 0
			if err == nil {
				pid, err = e.agent.start(o)
			}
			then = (job.Started{Member: a.Member, PID: pid})
			if err != nil {
				then = job.NotStarted{Member: a.Member, Err: err}
			}
		case job.Signal:
			e.agent.signal(a.Member, a.Signal)
		case job.Label:
			e.agent.label(a.Member, a.Rank)
		case job.EndAgent:
			e.agent.end(a.Host)
		case job.UseAgent:
			e.joined(a.Host, a.Hello)
			e.agent.use(a.Host, a.Agent)
		case job.DismissAgent:
			e.agent.dismiss(a.Agent)
		case job.Commit:
			if err := e.store.Commit(context.Background(), a.Prev, a.Next); err != nil {
				then = job.Broken{Err: err}
			}
		case job.Command:
			if err := e.command(a.Command); err != nil {
				then = job.Broken{Err: err}
			}
		case job.Note:
			e.out.Tell(a)
		}
		if then != nil {
			acts = append(acts, e.decide(then, at)...)
		}
	}
	if e.job.Ended() && !e.isOver() {
		e.end()
	}
}

// end says that the job is over. It is called with mu held.
func (e *engine) end() {
	if e.atEnd != nil {
		e.atEnd()
	}
	close(e.over)
}

func (e *engine) isOver() bool {
	select {
	case <-e.over:
		return true
	default:
		return false
	}
}

const (
	// drift is how much faster than another a host's clock may run: by one part in so many.
	drift = 1000
	// leap is how far the job's time may jump until the hosts' clocks are compared with it anew.
	leap = 50 * time.Millisecond
)

// passes notes when the newest event was. An event that took long to be agreed on doesn't set the job's
// time back: a follower gives way only as far as clocks drift. It is called with mu held.
func (e *engine) passes(at time.Time) {
	now, took := e.clock.now(), time.Duration(0)
	if !e.at.IsZero() {
		took = e.at.Add(now.Sub(e.applied)).Sub(at)
		if !e.decides() {
			took -= at.Sub(e.at) / drift
		}
	}
	if took < -leap {
		clear(e.clocks)
	}
	e.at, e.applied = at, now.Add(-max(took, 0))
}

// now is the job's time: that of the newest event, and what has passed since. Clocks of
// different hosts don't agree.
func (e *engine) now() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.time()
}

// wall is the job's time of day.
func (e *engine) wall() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.shown(e.time())
}

// shown is a time as it is told to people. Engines that share events show the same.
func (e *engine) shown(at time.Time) time.Time {
	if e.share != nil {
		return at
	}
	return e.clock.wall(at)
}

// time is now, called with mu held: once a second at least, as its clock wants.
func (e *engine) time() time.Time {
	if e.at.IsZero() {
		return time.Now().Round(0)
	}
	return e.at.Add(e.clock.now().Sub(e.applied))
}

// untilDeadline is how long the job has nothing to do without an event.
func (e *engine) untilDeadline() time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.job == nil || e.isOver() || !e.decides() {
		return time.Hour
	}
	d := e.job.Deadline()
	if d.IsZero() {
		return time.Hour
	}
	least := time.Duration(0)
	if e.share != nil {
		least = time.Millisecond // the others may not have agreed
	}
	return max(d.Sub(e.time()), least)
}
