package main

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/internal/hub"
	"github.com/gorun-ml/gorun/launcher"
)

// usage turns what is wrong with the command line into one clear line.
func usage(err error) *launcher.Refusal {
	return &launcher.Refusal{Status: statusOf(err), Text: err.Error()}
}

// arguments wants so many of them, and else shows how the command is typed.
func arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > most:
			return launcher.Usage(fmt.Sprintf("%s: %s is too much: type %s", cmd.Name(), args[most], cmd.UseLine()))
		case len(args) < least:
			return launcher.Usage(fmt.Sprintf("%s: something is missing: type %s", cmd.Name(), cmd.UseLine()))
		}
		return nil
	}
}

// refused is why a command came to nothing.
func refused(name string, err error) error {
	text := name + ": " + err.Error()
	if is(err, syscall.ENOSPC, syscall.EDQUOT) {
		text += ": free some or choose another folder"
	}
	return &launcher.Refusal{Status: statusOf(err), Text: text}
}

// statusOf tells a machine that fails from a command that asks for what can't be.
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
