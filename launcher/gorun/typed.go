package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/text/near"
	"github.com/gorun-ml/gorun/launcher"
)

// normalise rewrites flags into the form that the parser accepts. It adds the second dash to long flags that have
// only one, such as -np, which is the style of mpirun and of Go programs. It also translates the flags of other
// launchers. It stops at PROGRAM, because the remaining arguments belong to the program.
func normalise(cmd *cobra.Command, args []string) []string {
	if cmd.DisableFlagParsing || len(args) == 0 {
		return args
	}
	for _, sub := range cmd.Commands() {
		if sub.Name() == args[0] {
			return append([]string{args[0]}, normalise(sub, args[1:])...)
		}
	}
	var known []string
	for len(args) > 0 && args[0] != "--" {
		a := args[0]
		switch name, _, _ := strings.Cut(a, "="); {
		// A subcommand's flags may follow its arguments.
		case !strings.HasPrefix(a, "-") && cmd.HasParent() && cmd.Annotations[takesProgram] == "":
			known, args = append(known, a), args[1:]
			continue
		case !strings.HasPrefix(a, "-") && !cmd.HasParent() && (slices.Contains(known, "-m") || slices.Contains(known, "--module")):
			return slices.Concat(known, []string{"--"}, args) // a module may have the same name as a subcommand
		case !strings.HasPrefix(a, "-"):
			return append(known, args...)
		case strings.HasPrefix(name, "-np") && isNumber(name[3:]):
			a = "--np=" + name[3:]
		case len(name) > 2 && isLong(cmd, name):
			a = "-" + a
		}
		if f, ok := foreignNamed(a); ok && !cmd.HasParent() && !owned(cmd, a) {
			words, taken := f.translate(a, args[1:])
			if taken == 0 { // the parser rejects it, and refusedFlag suggests an alternative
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
	return cmd.Flags().Lookup(typed[1:]) != nil && !slices.Contains(f.names, typed) || ok && !cmd.HasParent() && !owned(cmd, "-"+typed)
}

// owned reports whether a command-line argument, such as --np=4 or -H, is a flag that cmd defines.
func owned(cmd *cobra.Command, typed string) bool {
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
	last := arg[len(arg)-1:] // the last of several combined shorthands
	f := cmd.Flags().ShorthandLookup(last)
	return f != nil && f.NoOptDefVal == ""
}

// isFlag reports whether word is "--" or a long flag of cmd, and thus unlikely to be another flag's value.
func isFlag(cmd *cobra.Command, word string) bool {
	name, long := strings.CutPrefix(word, "--")
	return long && (name == "" || owned(cmd, word))
}

// refusedFlag converts a flag parsing error to a message with advice.
func refusedFlag(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	var bare *pflag.ValueRequiredError
	switch {
	case errors.As(err, &unknown):
		return launcher.Usage(unknownFlag(cmd, unknown))
	case errors.As(err, &invalid):
		return launcher.Usage(fmt.Sprintf("--%s %s: %s", invalid.GetFlag().Name, invalid.GetValue(), wanted(invalid)))
	case errors.As(err, &bare):
		return launcher.Usage(fmt.Sprintf("--%s: missing value; see %s --help", bare.GetFlag().Name, cmd.CommandPath()))
	}
	return err
}

// unknownFlag returns the error message for a flag that gorun does not have.
func unknownFlag(cmd *cobra.Command, err *pflag.NotExistError) string {
	typed := "--" + err.GetSpecifiedName()
	if letters := err.GetSpecifiedShortnames(); letters != "" {
		typed = "-" + letters
		if isNumber(letters) && cmd.Name() == "resize" {
			return noRanks(typed)
		}
	}
	if f, ok := foreignNamed(typed); ok && !cmd.HasParent() && f.instead != "" {
		return typed + ": " + f.instead
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if name := near.Nearest(strings.TrimLeft(typed, "-"), names, 2); name != "" {
		return fmt.Sprintf("unknown flag: %s; did you mean --%s?", typed, name)
	}
	if name := strings.TrimLeft(typed, "-"); !cmd.HasParent() && strings.HasPrefix(name, "n") && near.Mistakes(name, "np") == 1 {
		return fmt.Sprintf("unknown flag: %s; did you mean -np?", typed)
	}
	if cmd.HasParent() {
		return fmt.Sprintf("unknown flag: %s; %s --help lists the valid flags", typed, cmd.CommandPath())
	}
	return fmt.Sprintf("unknown flag: %s; gorun --help-all lists gorun's flags, and a program's flags go after PROGRAM", typed)
}

// wanted describes the values that a flag accepts. It keeps the errors of gorun's own flag types, and rewords those
// of pflag and strconv.
func wanted(err *pflag.InvalidValueError) string {
	if number := (*strconv.NumError)(nil); !errors.As(err, &number) && !strings.HasPrefix(err.Unwrap().Error(), "must be ") { // pflag's wording
		return err.Unwrap().Error()
	}
	switch err.GetFlag().Value.Type() {
	case "int", "int64":
		return "want a whole number"
	case "float64":
		return "want a number"
	case "bool":
		return "want true or false"
	}
	return err.Unwrap().Error()
}
