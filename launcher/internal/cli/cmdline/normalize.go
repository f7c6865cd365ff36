// Package cmdline interprets gorun's command line as people type it. It accepts the flag syntax of mpirun, torchrun
// and Go programs, and turns mistakes into messages that suggest the right command.
package cmdline

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

// Normalize rewrites flags into the form that the parser accepts. It adds the second dash to long flags that have
// only one, such as -np, which is the style of mpirun and of Go programs. It also translates the flags of other
// launchers. It stops at PROGRAM, because the remaining arguments belong to the program.
func Normalize(cmd *cobra.Command, args []string) []string {
	if cmd.DisableFlagParsing || len(args) == 0 {
		return args
	}
	for _, sub := range cmd.Commands() {
		if sub.Name() == args[0] {
			return append([]string{args[0]}, Normalize(sub, args[1:])...)
		}
	}
	var known []string
	for len(args) > 0 && args[0] != "--" {
		a := args[0]
		positional := a == "-" || !strings.HasPrefix(a, "-") // as for the parser
		switch name, _, _ := strings.Cut(a, "="); {
		// A subcommand's flags may follow its arguments.
		case positional && cmd.HasParent() && cmd.Annotations[TakesProgram] == "":
			known, args = append(known, a), args[1:]
			continue
		case positional && !cmd.HasParent() && (slices.Contains(known, "-m") || slices.Contains(known, "--module")):
			return slices.Concat(known, []string{"--"}, args) // a module may have the same name as a subcommand
		case positional:
			return append(known, args...)
		case strings.HasPrefix(name, "-np") && isNumber(name[3:]):
			a = "--np=" + name[3:]
		case len(name) > 2 && isLong(cmd, name):
			a = "-" + a
		}
		if f, ok := foreignNamed(a); ok && !cmd.HasParent() && !definesFlag(cmd, a) {
			words, taken := f.translate(a, args[1:])
			if taken == 0 { // the parser rejects it, and FlagError suggests an alternative
				return append(append(known, a), args[1:]...)
			}
			known, args = append(known, words...), args[taken:]
			continue
		}
		known, args = append(known, a), args[1:]
		if takesNext(cmd, a) && len(args) > 0 {
			if isFlag(cmd, args[0]) { // the value is missing; drop the rest so that the parser reports it
				return known
			}
			known, args = append(known, args[0]), args[1:]
		}
	}
	return append(known, args...)
}

func isNumber(text string) bool {
	_, err := strconv.Atoi(text)
	return err == nil
}

// isLong reports whether the command-line argument typed is a long flag that was written with a single dash, such
// as -hostfile.
func isLong(cmd *cobra.Command, typed string) bool {
	if strings.HasPrefix(typed, "--") {
		return false
	}
	f, ok := foreignNamed(typed)
	return cmd.Flags().Lookup(typed[1:]) != nil && !slices.Contains(f.Names, typed) || ok && !cmd.HasParent() && !definesFlag(cmd, "-"+typed)
}

// definesFlag reports whether a command-line argument, such as --np=4 or -H, is a flag that cmd defines.
func definesFlag(cmd *cobra.Command, typed string) bool {
	typed, _, _ = strings.Cut(typed, "=")
	if name, long := strings.CutPrefix(typed, "--"); long {
		return cmd.Flags().Lookup(name) != nil
	}
	return len(typed) == 2 && cmd.Flags().ShorthandLookup(typed[1:]) != nil
}

// takesNext reports whether the flag arg takes the next argument as its value.
func takesNext(cmd *cobra.Command, arg string) bool {
	if strings.Contains(arg, "=") || len(arg) < 2 {
		return false
	}
	if name, ok := strings.CutPrefix(arg, "--"); ok {
		f := cmd.Flags().Lookup(name)
		return f != nil && f.NoOptDefVal == ""
	}
	// Shorthands can be combined. The first one that needs a value takes the rest of arg, if there is any.
	for i := 1; i < len(arg); i++ {
		if f := cmd.Flags().ShorthandLookup(arg[i : i+1]); f != nil && f.NoOptDefVal == "" {
			return i == len(arg)-1
		}
	}
	return false
}

// isFlag reports whether word is "--" or a long flag of cmd, and thus unlikely to be another flag's value.
func isFlag(cmd *cobra.Command, word string) bool {
	name, long := strings.CutPrefix(word, "--")
	return long && (name == "" || definesFlag(cmd, word))
}

// TakesProgram is the key of a cobra annotation. It marks the subcommands whose own flags end at the PROGRAM
// argument, so that later flags go to the program.
const TakesProgram = "program"

// FilterFlags filters the command-line arguments in typed. It returns the flags whose long names are listed in
// names, with their values.
func FilterFlags(cmd *cobra.Command, typed, names []string) (picked []string) {
	for len(typed) > 0 && typed[0] != "--" {
		word, n := typed[0], 1
		name, long := strings.CutPrefix(word, "--")
		name, _, _ = strings.Cut(name, "=")
		f := cmd.Flags().Lookup(name)
		if !long {
			f = cmd.Flags().ShorthandLookup(word[1:2])
		}
		if (long || len(word) == 2) && takesNext(cmd, word) {
			n = 2
		}
		if slices.Contains(names, f.Name) {
			picked = append(picked, typed[:n]...)
		}
		typed = typed[n:]
	}
	return picked
}

// ScreenWidth is the width of the narrowest terminal that the help is formatted for.
const ScreenWidth = 80
