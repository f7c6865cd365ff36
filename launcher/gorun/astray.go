package main

import (
	"slices"
	"strings"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/control"
	"github.com/gorun-ml/gorun/launcher"
)

// astray is a flag of gorun's that stands after PROGRAM, which gets it; the zero value is none.
type astray struct {
	flag    string // as typed
	ranks   bool   // it is -np: programs have none, and without it the job has another size
	program string
	instead string // the command that gives it to gorun
}

// statusesOfFlags are how programs end that don't know a flag: Go's, and Python's with argparse, and
// those that call worker.Main.
var statusesOfFlags = []int{2, control.StatusUsage}

// astray finds -np among ARGS, or else another flag that gorun has too and was not given.
func (c *command) astray(cmd *cobra.Command) (found astray) {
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
		known := normalise(cmd, o.Args[i:min(i+2, len(o.Args))]) // the flag and its value: there may be 100,000 more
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
		found = astray{flag: a, ranks: name == "np", program: o.Program, instead: launcher.Quote(slices.Concat(
			[]string{"gorun"}, o.Command[:o.ProgramAt], o.Args[i:end], []string{o.Program}, o.Args[:i], o.Args[end:]))}
		if found.ranks {
			break
		}
	}
	return found
}

// say tells where the flag went.
func (a astray) say(log zerolog.Logger) {
	log.Warn().Msgf("%s stands after %s, which gets it; if it is meant for gorun, type %s", a.flag, a.program, a.instead)
}
