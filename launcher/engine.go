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

// A starter starts and stops a job's worker processes (ranks and spares), locally or through agents. It separates
// the job's decisions from process management.
type starter interface {
	start(o process.Spec) (pid int, err error)
	signal(member string, s syscall.Signal)
	isLocal(member string) bool // reports whether the member runs on this host
	label(member string, rank int)
	endWarm()        // ends the warm processes on all hosts
	end(host string) // stops another host's agent
	use(host, agent string)
	dismiss(agent string)
	endAll() // stops all agents that have joined
}

// An engine runs a job from the start of its first rank to its final result. It passes events to the job's state
// machine one at a time, and performs the resulting actions. A job that stays attached to its launcher has one
// engine. In a detached job, each coordinator replica has one, and all of them apply the same events in the same
// order. Events flow through the methods receive, commit and take:
//
//	workers, agents, signals ──► receive ──► commit ──► take ──► job
//	timers, stall detection ───────────────────┘          └────► processes, other hosts, output
type engine struct {
	store    rendezvous.Store
	agent    starter
	command  func(control.Command) error
	order    func(job.Start) (process.Spec, error)
	joined   func(host string, hello control.AgentHello)
	out      *journal.Output
	eventLog *journal.EventLog
	plain    bool                                        // whether progress is logged as plain lines instead of a live status line
	stops    <-chan os.Signal                            // signals that pause the job; may be nil
	pause    func(members []string)                      // stops the members and this process, and returns when they continue
	share    func(job.Event) error                       // replicates an event to all engines; nil if there is only one
	leads    atomic.Bool                                 // whether this replica is the leader
	look     func(context.Context) ([]hosts.Host, error) // finds free slots in the cluster; nil without a cluster
	atEnd    func()                                      // called once the job is over, with mu held; may be nil

	events  chan job.Event
	changed chan struct{} // signaled when another goroutine has applied an event
	over    chan struct{} // closed when the job ends

	mu       sync.Mutex
	job      *job.Job // the job's state machine; nil until the job begins
	stalls   *job.Stalls
	paces    *job.Paces
	metrics  *journal.MetricsFile
	views    *view.Set
	reports  *journal.StepReports
	clocks   journal.Clocks
	values   *control.Values           // the last reported value for each name
	news     map[string]control.Report // each rank's newest report that is not replicated yet
	progress *journal.Progress
	rate     journal.Throughput
	moved    bool // whether the live line is out of date
	clock    awakeClock
	at       time.Time // time of the newest event, by the clock of the leader that proposed it
	applied  time.Time // the same moment by the local clock
	stale    bool      // whether this engine's replica has just joined and is still replaying the log
}

func newEngine() *engine {
	return &engine{
		events: make(chan job.Event, 1024), changed: make(chan struct{}, 1), over: make(chan struct{}),
		reports: journal.NewStepReports(), clocks: journal.Clocks{}, news: map[string]control.Report{}, stalls: job.NewStalls(0), paces: job.NewPaces(0),
	}
}

// post queues an event for the engine's event loop, watch. It does not block after the job has ended.
func (e *engine) post(ev job.Event) {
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

// supervise runs an attached job, which has only this engine, from the start of its first rank to its end. It
// returns the record of how the job ended.
func (e *engine) supervise(ctx context.Context, j *job.Job) job.Verdict {
	e.mu.Lock()
	e.begin(j, e.time())
	e.mu.Unlock()
	e.watch(ctx)
	e.mu.Lock()
	defer e.mu.Unlock()
	for { // drain the reports that are still queued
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

// begin starts the job's first ranks. It is called with mu held.
func (e *engine) begin(j *job.Job, at time.Time) {
	e.job, e.progress = j, journal.NewProgress(j.Started)
	e.metrics.Begin(j.Started)
	e.advance(at)
	e.act(j.Begin(at), at)
}

// watch processes events and timers until the job ends or ctx is done.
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
			_ = e.receive(ev) // can't fail with a single engine
		case <-e.stops:
			e.mu.Lock()
			e.clock.pause(func() { e.pause(e.job.Living()) })
			e.mu.Unlock()
		case <-timer.C:
			_ = e.commit(job.Tick{}) // on failure, the next leader ticks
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

// find runs a stall or straggler detector and commits the events that it returns.
func (e *engine) find(look func(now time.Time) []job.Event) {
	var found []job.Event
	e.ask(func() {
		if e.decides() {
			found = look(e.time())
		}
	})
	for _, ev := range found {
		_ = e.commit(ev) // on failure, the next leader detects it too
	}
}

// decides reports whether this engine may feed new events to the job's state machine. In an attached job, the only
// engine always may. In a detached job, only the Raft leader's engine may.
func (e *engine) decides() bool { return e.share == nil || e.leads.Load() }

// commit applies an event to the job's state machine. In a detached job, it replicates the event to every
// coordinator replica, and fails unless this replica is the leader.
func (e *engine) commit(ev job.Event) error {
	if e.share != nil {
		return e.share(ev)
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	now := e.time()
	e.advance(now)
	e.take(ev, now)
	return nil
}

// take passes an event to the job's state machine and performs the resulting actions. It reports whether there were
// any actions. It is called with mu held.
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

// act performs the job's actions. Events that result from them are handled immediately, before any other event.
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
		case job.EndWarm:
			e.agent.endWarm()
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

// end marks the job as over. It is called with mu held.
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
	// drift bounds the assumed clock drift between two hosts: their clocks diverge by at most one part in this
	// many.
	drift = 1000
	// leap is the threshold for a forward jump of the job's clock (see engine.now). A larger jump discards the
	// estimated offsets between that clock and the hosts' clocks.
	leap = 50 * time.Millisecond
)

// advance synchronizes the job's clock (see engine.now) with the timestamp of the newest event. An event that took
// long to replicate has an old timestamp, which must not set the clock back. A follower therefore corrects its
// clock backward only by as much as clocks can have drifted. advance is called with mu held.
func (e *engine) advance(at time.Time) {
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

// now returns the job time, which is the time of the newest event plus the time elapsed since. The hosts' own
// clocks can't be used, because they disagree.
func (e *engine) now() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.time()
}

// wall returns the current reading of the job's clock (see now) as a wall-clock time for display.
func (e *engine) wall() time.Time {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.shown(e.time())
}

// shown converts a reading of the job's clock (see now) to the time displayed to users. All coordinator replicas
// display the same time.
func (e *engine) shown(at time.Time) time.Time {
	if e.share != nil {
		return at
	}
	return e.clock.wall(at)
}

// time returns the current reading of the job's clock, as now does, but is called with mu held. It must be called
// at least once per second, or the gap is taken for a suspension of this process.
func (e *engine) time() time.Time {
	if e.at.IsZero() {
		return time.Now().Round(0)
	}
	return e.at.Add(e.clock.now().Sub(e.applied))
}

// untilDeadline returns the time until the job's next timer expires.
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
		least = time.Millisecond // avoid spinning if the last tick failed to commit
	}
	return max(d.Sub(e.time()), least)
}
