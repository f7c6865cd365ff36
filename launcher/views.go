package launcher

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Views says how a run is shown. Keepers get it as JSON.
type Views struct {
	Notify      []string // webhooks and commands that hear of losses and of the end
	TensorBoard string   // a folder, or s3://bucket/prefix
	Histograms  int      // steps between two histograms of the parameters; 0 for none
	NoMLflow    bool     // MLFLOW_TRACKING_URI is the program's alone

	// Environ has the variables of Options.Environ that views read. Run fills it.
	Environ []string

	Listen    string // address of the live page; "" for none
	TokenFile string // has what the page asks for
	Token     string // Run reads it from TokenFile
}

// viewKind is a row of the table of views.
type viewKind struct {
	name       string        // as the user asks for it; lines about the view begin so
	variables  []string      // that it reads by l.viewVariable, also on keepers; NAME* for all that begin so
	everywhere bool          // every keeper runs it, not only the leader
	holds      time.Duration // how long it may keep steps in memory before it writes them
	// count is how many of this kind the job has: one(condition) for most.
	count func(l *launch) int
	// check refuses bad input, where gorun was typed and before the program is built. It may complete l.Views.
	check func(l *launch) error
	// open runs on the view's own goroutine, on the launcher or a keeper. It is nil where the build lacks the view.
	open func(ctx context.Context, at viewing, run view.Run) (view.View, error)
}

// viewKinds is the table of views. Each row's function stands in a file view_NAME.go.
func viewKinds() []viewKind {
	return []viewKind{
		runsView(),
		notifyView(),
		tensorboardView(false), tensorboardView(true),
		mlflowView(),
		otelView(),
		pageView(),
	}
}

// viewing is what a view may ask about the job. The engine's mutex is not held while it does.
type viewing struct {
	*launch
	engine *engine
	desk   *desk
	nth    int // of its kind, from 0
}

func one(asked bool) int {
	if asked {
		return 1
	}
	return 0
}

// viewVariable is os.LookupEnv for views: what the user had set, or else what a keeper's host has.
func (l *launch) viewVariable(name string) (string, bool) {
	if value, ok := lookIn(l.Views.Environ)(name); ok {
		return value, true
	}
	return lookIn(l.own)(name)
}

// viewSetting is a variable without the space around it; "" where it is not set.
func (l *launch) viewSetting(name string) string {
	value, _ := l.viewVariable(name)
	return strings.TrimSpace(value)
}

// warner has a view warn the user under its name.
func (l *launch) warner(name string) func(line string) {
	return func(line string) { l.out.Warn(name + ": " + words.Line(line)) }
}

// unseen stands for a view that can't work, once the user has read why.
type unseen struct{}

func (unseen) Show(context.Context, view.Batch) error { return nil }
func (unseen) Close(context.Context) error            { return nil }

// isRun reports whether views show the job. They leave out benchmarks, and gorun's own programs that don't learn.
func (l *launch) isRun() bool { return !l.Guards.Benchmark && (!l.Own || l.Learns) }

// checkViews takes the views' variables from the environment, and refuses what a view can't do.
func (l *launch) checkViews() error {
	l.Views.Environ = nil
	if !l.isRun() {
		return nil
	}
	for _, kind := range viewKinds() {
		before := l.Views.Environ
		l.Views.Environ = slices.Concat(before, variablesIn(l.Environ, kind.variables))
		var err error
		switch {
		case kind.count(l) == 0:
			l.Views.Environ = before // keepers get no secret that they don't need
		case kind.open == nil:
			err = errors.New("this binary only trains; make build makes bin/gorun, which has all views")
		case kind.check != nil:
			err = kind.check(l)
		}
		if _, whole := errors.AsType[*Refusal](err); whole {
			return err
		} else if err != nil {
			return refuse("%s: %v", kind.name, err)
		}
	}
	return nil
}

// variablesIn picks variables by their names, or by the beginnings of those.
func variablesIn(environ, names []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			begins, many := strings.CutSuffix(name, "*")
			return many && strings.HasPrefix(variable, begins) || strings.HasPrefix(variable, name+"=")
		})
	})
}

// newViews are the views that the job has asked for.
func (l *launch) newViews(e *engine, d *desk) *view.Set {
	var sources []view.Source
	for _, kind := range viewKinds() {
		if !l.isRun() || kind.open == nil {
			continue
		}
		n := kind.count(l)
		for i := range n {
			s := view.Source{Name: kind.name, Everywhere: kind.everywhere, Holds: kind.holds}
			if n > 1 {
				s.Name = fmt.Sprintf("%s (%d of %d)", kind.name, i+1, n)
			}
			s.Open = func(ctx context.Context, run view.Run) (view.View, error) {
				return kind.open(ctx, viewing{l, e, d, i}, run)
			}
			sources = append(sources, s)
		}
	}
	return view.NewSet(sources, l.out.Warn)
}

// endViews shows how the job has ended, and waits a few seconds for the views at most.
func (l *launch) endViews(e *engine, v job.Verdict, at time.Time) {
	public := l.Options
	public.Command = view.Masked(l.Command)
	v.Resume, v.Flight = public.resumeAfter(v), l.flown()
	events := e.eventLog.Whole(v, at)
	e.views.End(events[len(events)-1], v)
}
