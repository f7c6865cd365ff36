package cmdline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/words"
)

// A MisplacedFlag is a gorun flag that appears after PROGRAM and is therefore passed to the program. The zero value
// means there is none.
type MisplacedFlag struct {
	Flag    string // as typed
	Ranks   bool   // the flag is -np, which programs don't take and which changes the job's size
	program string
	instead string // the corrected command line
}

// FindMisplacedFlag searches the training program's arguments for a flag that was probably meant for gorun. It
// prefers -np, and skips flags that were also given to gorun. before holds the command line up to program.
func FindMisplacedFlag(cmd *cobra.Command, before []string, program string, args []string) (found MisplacedFlag) {
	if cmd.ArgsLenAtDash() == 0 {
		return found
	}
	for i, a := range args {
		if a == "--" {
			break
		}
		if !strings.HasPrefix(a, "-") || len(a) < 3 {
			continue
		}
		known := Normalize(cmd, args[i:min(i+2, len(args))]) // only the flag and its value, since ARGS can be very long
		if len(known) == 0 || !definesFlag(cmd, known[0]) {
			continue
		}
		name, _, _ := strings.Cut(strings.TrimPrefix(known[0], "--"), "=")
		if cmd.Flags().Changed(name) || found.Flag != "" && name != "np" {
			continue
		}
		end := i + 1
		if takesNext(cmd, known[0]) {
			end = min(end+1, len(args))
		}
		found = MisplacedFlag{Flag: a, Ranks: name == "np", program: program, instead: words.Quote(slices.Concat(
			[]string{"gorun"}, before, args[i:end], []string{program}, args[:i], args[end:]))}
		if found.Ranks {
			break
		}
	}
	return found
}

// String returns a warning that the flag was passed to the program.
func (m MisplacedFlag) String() string {
	return fmt.Sprintf("%s comes after %s, so it is passed to the program; if it is meant for gorun, use %s", m.Flag, m.program, m.instead)
}
