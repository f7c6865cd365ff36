package cmdline

import (
	"errors"
	"strconv"
	"time"

	"github.com/spf13/pflag"
)

// duration is a flag value such as 5s, 2m or 1h30m. As in other launchers, a bare number means seconds.
type duration struct{ d *time.Duration }

var errDuration = errors.New("want a duration such as 5s, 2m or 1h30m, or a number of seconds")

// DurationVar defines a duration flag.
func DurationVar(f *pflag.FlagSet, d *time.Duration, name string, standard time.Duration, usage string) {
	*d = standard
	f.Var(duration{d}, name, usage)
}

func (v duration) Set(text string) error {
	unit := ""
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		unit = "s"
	}
	d, err := time.ParseDuration(text + unit)
	if err != nil {
		return errDuration
	}
	*v.d = d
	return nil
}

func (v duration) String() string {
	if v.d == nil || *v.d == 0 {
		return "0"
	}
	return v.d.String()
}

func (duration) Type() string { return "duration" }

// longestWait is the timeout of --wait without a value.
const longestWait = "168h"

// WaitVar defines the flag --wait, whose optional value is a positive timeout.
func WaitVar(f *pflag.FlagSet, d *time.Duration, usage string) {
	f.Var(waitValue{positiveDuration{duration{d}}}, "wait", usage)
	f.Lookup("wait").NoOptDefVal = longestWait
}

// PositiveDurationVar defines a duration flag that refuses 0.
func PositiveDurationVar(f *pflag.FlagSet, d *time.Duration, name string, standard time.Duration, usage string) {
	*d = standard
	f.Var(positiveDuration{duration{d}}, name, usage)
}

type positiveDuration struct{ duration }

func (p positiveDuration) Set(text string) error {
	d := time.Duration(0)
	if err := (duration{&d}).Set(text); err != nil || d <= 0 {
		return errDuration
	}
	*p.d = d
	return nil
}

// waitValue is the optional value of --wait.
type waitValue struct{ positiveDuration }

// Type returns "bool" so that the help shows the flag without a value.
func (waitValue) Type() string { return "bool" }
