package launcher

import (
	"cmp"
	"maps"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// receive handles an event from a worker or an agent. Most events are committed to the job's state machine
// immediately. Heartbeats are only recorded locally. Step reports are frequent, so they are normally replicated
// just once per second. The rare report that changes the job's state, such as the first one after a failure, is
// committed immediately.
func (e *engine) receive(ev job.Event) error {
	switch ev := ev.(type) {
	case job.Pulsed:
		e.mu.Lock()
		defer e.mu.Unlock()
		e.stalls.Hear(ev.Pulse, e.time())
		if e.job != nil && ev.Pulse.Step > 0 {
			e.job.Hear(control.Report{Member: ev.Pulse.Member, Step: ev.Pulse.Step}) // for gorun ps
		}
		return nil
	case job.Reported:
		if !e.reported(ev.Report) {
			return nil
		}
		return e.commit(ev) // reports need no stall information
	case job.Finished:
		e.commitReports() // so that all replicas know the final step
	}
	return e.commit(e.explain(ev))
}

// explain adds the stall detector's findings to ev: if ev reports that a rank could not connect, they name the peer
// that held it up. The findings must travel with the event, because they are based on heartbeats, which are not
// replicated to the other coordinator replicas.
func (e *engine) explain(ev job.Event) job.Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.job == nil {
		return ev
	}
	return e.stalls.Explain(ev, e.job, e.time())
}

// reported records a rank's step report locally, and reports whether it must also be committed to the job's state
// machine immediately.
func (e *engine) reported(r control.Report) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.job == nil || e.stale {
		return false
	}
	e.report(r)
	if e.share == nil {
		return true
	}
	e.values = control.Merged(e.values, r.Values)
	e.news[r.Member] = r
	return e.job.Hear(r)
}

// commitReports replicates the ranks' latest progress. Every replica receives the reports itself, but decisions
// must be based on replicated state so that all replicas decide alike.
func (e *engine) commitReports() {
	e.mu.Lock()
	var last *control.Report
	for _, r := range e.news {
		if last == nil || journal.StepOf(r).Compare(journal.StepOf(*last)) > 0 {
			last, r.Values = &r, e.values // summarizes all earlier reports
		}
	}
	e.mu.Unlock()
	if last != nil {
		_ = e.commit(job.Reported{Report: *last}) // on failure, this or the next leader retries later
	}
}

// forget drops the unreplicated step reports that are no newer than last, which has just been replicated. It is
// called with mu held.
func (e *engine) forget(last control.Report) {
	maps.DeleteFunc(e.news, func(_ string, r control.Report) bool { return journal.StepOf(r).Compare(journal.StepOf(last)) <= 0 })
}

// report records one rank's step report. A step's metrics are counted and written once all ranks have reported the
// step. It is called with mu held, as are the methods completed and show.
func (e *engine) report(r control.Report) {
	if r.Size < 1 || r.Step < 0 {
		return
	}
	r.T = e.clocks.Job(cmp.Or(e.job.HostOfMember(r.Member), r.Member), r.T, e.shown(e.time()))
	e.paces.Hear(r)
	e.completed(e.reports.Add(r))
}

func (e *engine) completed(steps []journal.Metrics) {
	if len(steps) == 0 {
		return
	}
	if err := e.metrics.Write(steps); err != nil {
		e.out.Warn("--metrics: " + err.Error() + ": the file will miss some steps; the job continues")
	}
	e.views.Steps(steps)
	for _, m := range steps {
		e.rate.Add(m)
		if line := e.progress.Add(m, time.Now(), e.plain); line != "" {
			e.out.Log.Info().Str(logs.Kind, logs.Progress).Uint64("generation", m.Generation).Int("epoch", m.Epoch).Int("step", m.Step).Msg(line)
		}
	}
	e.job.SetThroughput(e.rate.SamplesPerSecond())
	e.moved = true
	e.show()
}

// show updates the live progress line once the event queue is empty. Reports can arrive in bursts of thousands per
// second.
func (e *engine) show() {
	if e.moved && len(e.events) == 0 {
		e.moved = false
		e.out.Progress(e.progress.Line())
	}
}
