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

// A viewKind describes how to enable, validate and open one kind of view. A view is a consumer of a job's steps and
// events, such as TensorBoard, MLflow or a notification webhook.
type viewKind struct {
	name       string        // the flag or variable that enables it; prefixes its messages
	variables  []string      // variables that it reads with l.viewVariable, also on coordinators; NAME* matches a prefix
	everywhere bool          // every coordinator replica runs it, not only the leader
	holds      time.Duration // how long it may buffer steps before writing them
	// count returns how many views of this kind the job has. For most kinds that is 0 or 1.
	count func(l *launch) int
	// check validates the settings on the launcher's host, before the program is built. It may complete l.Views.
	check func(l *launch) error
	// open runs on the view's own goroutine, in the launcher or a coordinator replica. It is nil if the build omits
	// the view.
	open func(ctx context.Context, at viewContext, run view.Run) (view.View, error)
}

// viewKinds returns all kinds of views. Each is defined in a file view_NAME.go.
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

// viewContext gives a view (a dashboard or notifier) access to the job's options, engine and control plane. The
// view uses it without holding the engine's mutex.
type viewContext struct {
	*launch
	engine    *engine
	endpoints *endpoints
	nth       int // index among the views of its kind
}

func one(asked bool) int {
	if asked {
		return 1
	}
	return 0
}

// viewVariable looks up an environment variable for a view (a dashboard or notifier), like os.LookupEnv. It first
// searches the variables copied from the user's environment. In a coordinator replica, it then falls back to
// the environment on that replica's host.
func (l *launch) viewVariable(name string) (string, bool) {
	if value, ok := lookIn(l.Views.Environ)(name); ok {
		return value, true
	}
	return lookIn(l.own)(name)
}

// viewSetting returns the value of a view's environment variable with surrounding space trimmed, or "" if it is not
// set.
func (l *launch) viewSetting(name string) string {
	value, _ := l.viewVariable(name)
	return strings.TrimSpace(value)
}

// warner returns a function that prints warnings prefixed with a view's name.
func (l *launch) warner(name string) func(line string) {
	return func(line string) { l.out.Warn(name + ": " + words.Line(line)) }
}

// noopView replaces a view that failed to open, after the user has been warned.
type noopView struct{}

func (noopView) Show(context.Context, view.Batch) error { return nil }
func (noopView) Close(context.Context) error            { return nil }

// isRun reports whether the job is a training run that views (dashboards, notifiers and the run history) should
// show. Benchmarks and built-in programs that don't train are not.
func (l *launch) isRun() bool { return !l.Guards.Benchmark && (!l.Own || l.Learns) }

// checkViews copies the views' variables from the environment and validates each view's settings.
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
			l.Views.Environ = before // don't send coordinators secrets that they don't need
		case kind.open == nil:
			err = errors.New("this binary only trains; for this feature, use bin/gorun from make build")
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

// variablesIn returns the variables in environ that match one of names. A trailing * matches a prefix.
func variablesIn(environ, names []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			begins, many := strings.CutSuffix(name, "*")
			return many && strings.HasPrefix(variable, begins) || strings.HasPrefix(variable, name+"=")
		})
	})
}

// newViews returns the views that are enabled for the job.
func (l *launch) newViews(e *engine, d *endpoints) *view.Set {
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
				return kind.open(ctx, viewContext{l, e, d, i}, run)
			}
			sources = append(sources, s)
		}
	}
	return view.NewSet(sources, l.out.Warn)
}

// endViews sends the job's final result to its views (dashboards and notifiers), and waits at most a few seconds
// for them to finish.
func (l *launch) endViews(e *engine, v job.Verdict, at time.Time) {
	public := l.Options
	public.Command = view.Masked(l.Command)
	v.Resume, v.Flight = public.resumeAfter(v), l.recordedFlights()
	events := e.eventLog.Whole(v, at)
	e.views.End(events[len(events)-1], v)
}
