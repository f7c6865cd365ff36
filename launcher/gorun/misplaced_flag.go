package main

import (
	"slices"
	"strings"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
)

// A misplacedFlag is a gorun flag that appears after PROGRAM and is therefore passed to the program. The zero value
// means there is none.
type misplacedFlag struct {
	flag    string // as typed
	ranks   bool   // the flag is -np, which programs don't take and which changes the job's size
	program string
	instead string // the corrected command line
}

// statusesOfFlags are the exit statuses of programs that are given an unknown flag: 2 for Go's flag package and
// Python's argparse, and control.StatusUsage for programs that call worker.Main.
var statusesOfFlags = []int{2, control.StatusUsage}

// findMisplacedFlag searches the training program's arguments for a flag that was probably meant for gorun. It
// prefers -np, and skips flags that were also given to gorun.
func (c *command) findMisplacedFlag(cmd *cobra.Command) (found misplacedFlag) {
	o := &c.options
	if cmd.ArgsLenAtDash() == 0 {
		return found
	}
	for i, a := range o.Args {
		if a == "--" {
			break
		}
		if !strings.HasPrefix(a, "-") || len(a) < 3 {
			continue
		}
		known := normalise(cmd, o.Args[i:min(i+2, len(o.Args))]) // only the flag and its value, since ARGS can be very long
		if len(known) == 0 || !owned(cmd, known[0]) {
			continue
		}
		name, _, _ := strings.Cut(strings.TrimPrefix(known[0], "--"), "=")
		if cmd.Flags().Changed(name) || found.flag != "" && name != "np" {
			continue
		}
		end := i + 1
		if takesNext(cmd, known[0]) {
			end = min(end+1, len(o.Args))
		}
		found = misplacedFlag{flag: a, ranks: name == "np", program: o.Program, instead: launcher.Quote(slices.Concat(
			[]string{"gorun"}, o.Command[:o.ProgramAt], o.Args[i:end], []string{o.Program}, o.Args[:i], o.Args[end:]))}
		if found.ranks {
			break
		}
	}
	return found
}

// warn logs that the flag was passed to the program.
func (a misplacedFlag) warn(log zerolog.Logger) {
	log.Warn().Msgf("%s comes after %s, so it is passed to the program; if it is meant for gorun, use %s", a.flag, a.program, a.instead)
}
