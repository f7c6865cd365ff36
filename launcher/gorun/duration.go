package main

import (
	"errors"
	"strconv"
	"time"

	"github.com/spf13/pflag"
)

// duration is a flag value such as 5s, 2m or 1h30m. As in other launchers, a bare number means seconds.
type duration struct{ d *time.Duration }

var errDuration = errors.New("want a duration such as 5s, 2m or 1h30m, or a number of seconds")

// durationVar defines a duration flag.
func durationVar(f *pflag.FlagSet, d *time.Duration, name string, standard time.Duration, usage string) {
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
