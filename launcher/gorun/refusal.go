package main

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/formats/hub"
	"github.com/gorun-ml/gorun/launcher"
)

// usage converts a command-line error to a [launcher.Refusal], which is a one-line message with an exit status.
func usage(err error) *launcher.Refusal {
	return &launcher.Refusal{Status: statusOf(err), Text: err.Error()}
}

// arguments returns a validator that requires between least and most arguments, and otherwise shows the usage line.
func arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > most:
			return launcher.Usage(fmt.Sprintf("%s: unexpected argument %s; usage: %s", cmd.Name(), args[most], cmd.UseLine()))
		case len(args) < least:
			return launcher.Usage(fmt.Sprintf("%s: missing argument; usage: %s", cmd.Name(), cmd.UseLine()))
		}
		return nil
	}
}

// refused wraps err as the failure of the named command, with a matching exit status.
func refused(name string, err error) error {
	text := name + ": " + err.Error()
	if is(err, syscall.ENOSPC, syscall.EDQUOT) {
		text += "; free some space or choose another directory"
	}
	return &launcher.Refusal{Status: statusOf(err), Text: text}
}

// statusOf returns the exit status for err. It distinguishes I/O failures and rate limits from usage errors.
func statusOf(err error) int {
	if is(err, syscall.EIO, syscall.ENOSPC, syscall.EDQUOT, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM) {
		return control.StatusCheckpoint
	}
	if errors.Is(err, hub.ErrRateLimit) {
		return control.StatusTemporary
	}
	return control.StatusUsage
}

func is(err error, numbers ...syscall.Errno) bool {
	return slices.ContainsFunc(numbers, func(n syscall.Errno) bool { return errors.Is(err, n) })
}
