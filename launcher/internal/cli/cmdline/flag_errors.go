package cmdline

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/internal/text/near"
	"github.com/gorun-ml/gorun/launcher/words"
)

// FlagError converts a flag parsing error to a message with advice.
func FlagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	var bare *pflag.ValueRequiredError
	switch {
	case errors.As(err, &unknown):
		return words.Refuse("%s", UnknownFlag(cmd, unknown))
	case errors.As(err, &invalid):
		return words.Refuse("--%s %s: %s", invalid.GetFlag().Name, invalid.GetValue(), Expected(invalid))
	case errors.As(err, &bare):
		return words.Refuse("--%s: missing value; see %s --help", bare.GetFlag().Name, cmd.CommandPath())
	}
	return err
}

// UnknownFlag returns the error message for a flag that gorun does not have.
func UnknownFlag(cmd *cobra.Command, err *pflag.NotExistError) string {
	typed := "--" + err.GetSpecifiedName()
	if letters := err.GetSpecifiedShortnames(); letters != "" {
		typed = "-" + letters
	}
	if f, ok := foreignNamed(typed); ok && !cmd.HasParent() && f.Advice != "" {
		return typed + ": " + f.Advice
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

// Expected returns the message for an invalid flag value, such as "want a whole number". It keeps the messages of
// gorun's own flag types, and rewords those of pflag and strconv.
func Expected(err *pflag.InvalidValueError) string {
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

// Args returns a validator that requires between least and most arguments, and otherwise shows the usage line.
func Args(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > most:
			return words.Refuse("%s: unexpected argument %s; usage: %s", cmd.Name(), args[most], cmd.UseLine())
		case len(args) < least:
			return words.Refuse("%s: missing argument; usage: %s", cmd.Name(), cmd.UseLine())
		}
		return nil
	}
}
