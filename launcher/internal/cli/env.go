// Package cli holds what the commands of gorun share: the [Env] of one invocation, the conversion of errors to exit
// statuses, and the identity of the executable and its user.
//
// The commands are in the packages below this one whose names end in "cmd". Package runcmd builds the root command,
// and each of the others has a function Commands that returns its subcommands. The packages cmdline, hostsel and
// modelarg serve several commands each.
package cli

import (
	"io"
	"os"

	"github.com/rs/zerolog"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher"
	"github.com/gorun-ml/gorun/launcher/internal/logs"
)

// An Env holds the state of one invocation of gorun. Flags are parsed into it, and the command that runs leaves its
// exit status in it.
type Env struct {
	// Options, Hosts and Ranks receive the values of the job flags. A command that launches a job completes Options
	// and calls [Env.Launch].
	Options launcher.Options
	Hosts   HostFlags
	Ranks   string // -np as typed; see [Env.NumRanks]

	// JobFlags are the root command's flags. A subcommand that launches jobs copies the ones that it accepts.
	JobFlags *pflag.FlagSet

	// AddVersion is the value of launcher.Options.AddVersion. It is nil in builds that don't link the bundle code.
	AddVersion func(dir, from string, version int) (int, error)

	// Signals delivers the signals that arrive after a call to [Env.Listen].
	Signals <-chan os.Signal

	// Status is the exit status of a command that returns no error.
	Status int

	notify chan<- os.Signal // the sending end of Signals
	open   []io.Closer      // see KeepOpen
}

// NewEnv returns the Env for an invocation of gorun. Signals keep their default effect until Listen is called.
func NewEnv() *Env {
	signals := make(chan os.Signal, 2)
	return &Env{Signals: signals, notify: signals}
}

// Listen makes SIGINT, SIGTERM, SIGHUP and the given signals arrive on e.Signals instead of ending the process. It
// does nothing if e was not created by NewEnv.
func (e *Env) Listen(more ...os.Signal) {
	if e.notify != nil {
		Notify(e.notify, more...)
	}
}

// KeepOpen keeps the garbage collector from closing f before the command has finished.
func (e *Env) KeepOpen(f io.Closer) { e.open = append(e.open, f) }

// AddLogFlags defines the logging flags of long-running commands.
func (e *Env) AddLogFlags(f *pflag.FlagSet) {
	f.StringVar(&e.Options.LogFormat, "log-format", "", "log `FORMAT`: text (default) or json")
	f.StringVar(&e.Options.LogLevel, "log-level", "", "minimum log `LEVEL`: trace, debug, info (default), warn or error")
}

// Logger returns a logger configured by the logging flags.
func (e *Env) Logger() (zerolog.Logger, error) {
	style := logs.Style{Format: e.Options.LogFormat, Level: e.Options.LogLevel}
	if err := style.Check(); err != nil {
		return zerolog.Nop(), launcher.Usage(err.Error())
	}
	return style.To(os.Stderr), nil
}
