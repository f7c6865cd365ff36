// Package views decides which views a job has, validates their settings and opens them. A view is a consumer of a
// job's steps and events, such as TensorBoard, MLflow or a notification webhook. The packages below launcher/view
// implement the views.
package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/internal/envlist"
	"github.com/gorun-ml/gorun/launcher/job"
	"github.com/gorun-ml/gorun/launcher/view"
	"github.com/gorun-ml/gorun/launcher/words"
)

// Settings holds the user's choice of views (dashboards and notifiers). It has the same fields as launcher.Views,
// which documents them.
type Settings struct {
	Notify      []string
	TensorBoard string
	Histograms  int
	NoMLflow    bool
	Environ     []string
	Listen      string
	TokenFile   string
	Token       string
}

// Config configures the views (dashboards and notifiers) of one launcher or coordinator replica.
type Config struct {
	*Settings
	Detach      bool                           // the job runs on coordinator replicas
	State       string                         // directory of the run history; "" for none
	UserEnviron []string                       // the launcher's environment; nil in a coordinator replica
	HostEnviron []string                       // a coordinator replica's environment; nil in a launcher
	Setenv      func(name, value string) error // changes a coordinator replica's environment; nil in a launcher
}

// A Job gives views (dashboards and notifiers) access to the running job's output and ranks. Views call its
// functions on their own goroutines.
type Job struct {
	Note, Warn func(string)                                               // print a line for the user
	Log        func(context.Context, control.LogRequest) control.LogReply // returns lines of the job's output
	Ranks      func() []job.RankState
}

// An instance holds what is needed to open one view (a dashboard or notifier) of a running job.
type instance struct {
	*Config
	Job
	nth int // index among the views of its kind
}

// A viewKind describes how to enable, validate and open one kind of view.
type viewKind struct {
	name       string        // the flag or variable that enables it; prefixes its messages
	variables  []string      // variables that it reads with c.lookup, also on coordinators; NAME* matches a prefix
	everywhere bool          // every coordinator replica runs it, not only the leader
	holds      time.Duration // how long it may buffer steps before writing them
	// count returns how many views of this kind the job has. For most kinds that is 0 or 1.
	count func(c *Config) int
	// check validates the settings on the launcher's host, before the program is built. It may complete them.
	check func(c *Config) error
	// open runs on the view's own goroutine, in the launcher or a coordinator replica.
	open func(ctx context.Context, in instance, run view.Run) (view.View, error)
}

// viewKinds returns all kinds of views. Each is defined in a file of its own.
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

// one returns 1 if enabled is set, and 0 otherwise.
func one(enabled bool) int {
	if enabled {
		return 1
	}
	return 0
}

// lookup looks up an environment variable for a view, like os.LookupEnv. It first searches the variables copied from
// the user's environment. In a coordinator replica, it then falls back to the environment on that replica's host.
func (c *Config) lookup(name string) (string, bool) {
	if value, ok := envlist.Lookup(c.Environ)(name); ok {
		return value, true
	}
	return envlist.Lookup(c.HostEnviron)(name)
}

// setting returns the value of a view's environment variable with surrounding space trimmed, or "" if it is not
// set.
func (c *Config) setting(name string) string {
	value, _ := c.lookup(name)
	return strings.TrimSpace(value)
}

// warner returns a function that prints warnings prefixed with a view's name.
func (j Job) warner(name string) func(line string) {
	return func(line string) { j.Warn(name + ": " + words.Line(line)) }
}

// noopView replaces a view that failed to open, after the user has been warned.
type noopView struct{}

func (noopView) Show(context.Context, view.Batch) error { return nil }
func (noopView) Close(context.Context) error            { return nil }

// Check validates the settings of each enabled view, on the launcher's host. It completes c.Settings for coordinator
// replicas: it copies the variables that the views read from UserEnviron, and reads the live page's token.
func (c *Config) Check() error {
	for _, kind := range viewKinds() {
		before := c.Environ
		c.Environ = slices.Concat(before, envlist.Select(c.UserEnviron, kind.variables))
		var err error
		switch {
		case kind.count(c) == 0:
			c.Environ = before // don't send coordinators secrets that they don't need
		case kind.check != nil:
			err = kind.check(c)
		}
		if _, whole := errors.AsType[*words.Refusal](err); whole {
			return err
		} else if err != nil {
			return words.Refuse("%s: %v", kind.name, err)
		}
	}
	return nil
}

// Sources returns a [view.Source] for each view (dashboard or notifier) that is enabled for the job. A Source names
// the view and can open it.
func (c *Config) Sources(j Job) []view.Source {
	var sources []view.Source
	for _, kind := range viewKinds() {
		n := kind.count(c)
		for i := range n {
			s := view.Source{Name: kind.name, Everywhere: kind.everywhere, Holds: kind.holds}
			if n > 1 {
				s.Name = fmt.Sprintf("%s (%d of %d)", kind.name, i+1, n)
			}
			s.Open = func(ctx context.Context, run view.Run) (view.View, error) {
				return kind.open(ctx, instance{c, j, i}, run)
			}
			sources = append(sources, s)
		}
	}
	return sources
}
