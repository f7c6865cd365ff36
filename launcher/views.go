package launcher

import (
	"strings"
	"time"

	"github.com/gorun-ml/gorun/launcher/internal/views"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/view/page"
)

// Views configures a run's dashboards and notifications. Coordinator replicas receive it as JSON.
type Views struct {
	Notify      []string // webhooks and commands to notify of failures and of the job's end
	TensorBoard string   // a directory, or s3://bucket/prefix
	Histograms  int      // steps between parameter histograms; 0 for none
	NoMLflow    bool     // ignore MLFLOW_TRACKING_URI, which is meant for the program

	// Environ holds the variables of Options.Environ that views read. Run fills it in.
	Environ []string

	Listen    string // address of the live page; "" for none
	TokenFile string // file with the live page's access token
	Token     string // Run reads it from TokenFile
}

// viewConfig returns the configuration of the job's views (dashboards, notifiers and the run history). The result
// points to l.Views rather than to a copy.
func (l *launch) viewConfig() *views.Config {
	return &views.Config{
		Settings: (*views.Settings)(&l.Views), Detach: l.Detach, State: l.State,
		UserEnviron: l.Environ, HostEnviron: l.own, Setenv: l.setenv,
	}
}

// isRun reports whether the job is a training run that views (dashboards, notifiers and the run history) should
// show. Benchmarks and built-in programs that don't train are not.
func (l *launch) isRun() bool { return !l.Guards.Benchmark && (!l.Own || l.Learns) }

// checkViews validates the settings of the job's views (dashboards and notifiers), and copies the environment
// variables that they need into l.Views.
func (l *launch) checkViews() error {
	l.Views.Environ = nil
	if !l.isRun() {
		return nil
	}
	return l.viewConfig().Check()
}

// checkHistograms validates --histograms, which needs --tensorboard and the worker API.
func (o *Options) checkHistograms() error {
	switch n := o.Views.Histograms; {
	case n < 0:
		return refuse("--histograms %d: want a number of steps, such as 100", n)
	case n > 0 && o.Views.TensorBoard == "":
		return refuse("--histograms %d: needs a TensorBoard directory: add --tensorboard DIR", n)
	case n > 0 && o.Gang:
		return refuse("--histograms and --gang: choose one: gorun can't read the parameters of a program that does not call worker.Run")
	}
	return nil
}

// newViews returns the views (dashboards, notifiers and the run history) that are enabled for the job.
func (l *launch) newViews(e *engine, d *endpoints) *view.Set {
	var sources []view.Source
	if l.isRun() {
		sources = l.viewConfig().Sources(views.Job{
			Note: l.out.Note, Warn: l.out.Warn, Log: d.server.Steering().Log,
			Ranks: func() []job.RankState { return e.ps().([]job.RankState) },
		})
	}
	return view.NewSet(sources, l.out.Warn)
}

// printPageURLs prints where a detached job's coordinator replicas serve its live page.
func (l *launch) printPageURLs() {
	if l.Views.Listen == "" {
		return
	}
	hosts := l.coordinatorHosts()
	hosts = hosts[:min(len(hosts), maxVoters)]
	l.out.Note("live page at " + page.URL(l.Views.Listen, hosts[0]) + ", on each coordinator host: " + strings.Join(hosts, ", "))
}

// endViews sends the job's final result to its views (dashboards and notifiers), and waits at most a few seconds
// for them to finish.
func (l *launch) endViews(e *engine, v job.Verdict, at time.Time) {
	v.Resume, v.Flight = l.resumeAfter(v), l.recordedFlights()
	events := e.eventLog.Whole(v, at)
	e.views.End(events[len(events)-1], v)
}
