package launcher

import (
	"cmp"
	"maps"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/logs"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/journal"
)

// hear takes in what a worker or an agent says. Reports of steps are many, and nothing but the end of an
// outage follows from one: several engines tell each other of them once a second.
func (e *engine) hear(ev job.Event) error {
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
		return e.agree(ev) // there is nothing to explain
	case job.Finished:
		e.tellReports() // so that all know how far it came
	}
	return e.agree(e.explain(ev))
}

// explain adds to an event what only this engine has heard.
func (e *engine) explain(ev job.Event) job.Event {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.job == nil {
		return ev
	}
	return e.stalls.Explain(ev, e.job, e.time())
}

// reported takes in a report, and returns whether all are to know of it at once.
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

// tellReports has the others know how far the ranks are. They know what is reported
// themselves; what follows from it has to be decided by all on the same grounds.
func (e *engine) tellReports() {
	e.mu.Lock()
	var last *control.Report
	for _, r := range e.news {
		if last == nil || journal.StepOf(r).Compare(journal.StepOf(*last)) > 0 {
			last, r.Values = &r, e.values // it stands for all reports before it
		}
	}
	e.mu.Unlock()
	if last != nil {
		_ = e.agree(job.Reported{Report: *last}) // else it is told later, by this engine or the one that leads then
	}
}

// forget forgets what all know now. It is called with mu held.
func (e *engine) forget(last control.Report) {
	maps.DeleteFunc(e.news, func(_ string, r control.Report) bool { return journal.StepOf(r).Compare(journal.StepOf(last)) <= 0 })
}

// report has a step counted and written down once all ranks have reported it. It is called with mu
// held, as are completed and show.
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
		e.out.Warn("--metrics: " + err.Error() + ": steps are missing there; the job goes on")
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

// show has the live line say how far the job is, once no more reports wait: thousands may come a
// second, in bursts.
func (e *engine) show() {
	if e.moved && len(e.events) == 0 {
		e.moved = false
		e.out.Progress(e.progress.Line())
	}
}
