package launcher

import (
	"slices"
	"strconv"
	"time"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher/view"
)

// typed returns the program and its arguments as the user typed them, without a script's interpreter.
func (o *Options) typed() (program string, args []string) {
	if o.Learns { // Args is the ranks' subcommand, the model kind, and then the user's arguments
		return "learn " + o.Args[1], o.Args[2:]
	}
	if o.ProgramAt < len(o.Command) {
		return o.Command[o.ProgramAt], o.Command[o.ProgramAt+1:]
	}
	return o.Program, o.Args
}

// recordedArguments returns the program's arguments in the form in which checkpoints store them, to detect changes
// when a job resumes. Secrets are masked, so a new token does not count as a change.
func recordedArguments(args []string) string {
	arguments := map[string]string{}
	for _, s := range view.SettingsOf(args) {
		arguments[s.Name] = s.Value
	}
	return control.EncodeArguments(arguments)
}

// described returns the job's command, settings, code version and hosts, which views (dashboards and notifiers)
// receive before the first step.
func (l *launch) described(started time.Time) view.Run {
	program, args := l.typed()
	run := view.Run{
		Job: l.job, User: l.User, Command: commandLine(l.Command), Program: program, Code: l.code, Settings: view.SettingsOf(args),
		Ranks: l.NP, Hosts: slices.Clone(l.sites.names), Started: started, Resumed: l.Checkpoint.Resume,
	}
	for _, s := range []struct {
		name, value string
		asked       bool
	}{
		{"np", strconv.Itoa(l.NP), true},
		{"scale-batch", "true", l.ScaleBatch},
		{"deterministic", "true", l.Deterministic},
		{"algorithm", l.Algorithm, l.Algorithm != ""},
		{"device", l.device(), l.Device != "" || l.RequireGPU},
		{"threads", strconv.Itoa(l.Threads), l.Threads > 0},
		{"on-nan", l.Guards.OnNaN, l.Guards.OnNaN != "" && l.Guards.OnNaN != control.OnNaNStop},
	} {
		if s.asked {
			run.Settings = append(run.Settings, view.Setting{Name: "gorun." + s.name, Value: s.value})
		}
	}
	return run
}
