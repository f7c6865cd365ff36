package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/text/near"
	"github.com/gorun-ml/gorun/launcher"
)

// longDashes are what web pages and word processors make of the dash that begins a flag.
const longDashes = "\u2010\u2011\u2012\u2013\u2014\u2015\u2212"

// several refuses mpirun's form for several programs, PROGRAM : -np N PROGRAM, since the first one
// would get all the rest as arguments.
func (c *command) several(cmd *cobra.Command, args []string) error {
	for i, a := range args {
		if a != ":" || i == 0 || i+1 == len(args) {
			continue
		}
		next := args[i+1]
		if _, foreign := foreignNamed(next); !strings.HasPrefix(next, "-") || !foreign && !owned(cmd, normalise(cmd, args[i+1:])[0]) {
			continue
		}
		before := c.options.Command[:c.options.ProgramAt]
		return launcher.Usage(fmt.Sprintf("%q before %s begins another program for mpirun, but gorun starts one: start one that chooses by RANK; if %s is to get these arguments, type %s",
			a, next, args[0], launcher.Quote(slices.Concat([]string{"gorun"}, before, []string{"--"}, args))))
	}
	return nil
}

// slipped refuses a PROGRAM that can't be one, where what was meant can be told.
func (c *command) slipped(cmd *cobra.Command, args []string) error {
	why, instead := slip(c.options.Command[:c.options.ProgramAt], args, cmd.Flags().Changed("np"))
	if instead == "" {
		return nil
	}
	return launcher.Usage(fmt.Sprintf("%s: %s: type %s", args[0], why, instead))
}

// slip is the command that was probably meant where PROGRAM is none, and why; "" if unknown.
func slip(before, args []string, sized bool) (why, instead string) {
	word, rest := args[0], args[1:]
	if _, err := os.Stat(word); err == nil {
		return "", ""
	}
	if _, err := exec.LookPath(word); err == nil {
		return "", ""
	}
	typed := func(args ...string) string { return launcher.Quote(slices.Concat([]string{"gorun"}, before, args)) }
	first := strings.Fields(word + " ")
	switch {
	case strings.IndexAny(word, longDashes) == 0:
		return "it begins with a long dash, as on web pages", typed(shortDashes(args)...)
	case isNumber(word) && len(rest) > 0 && !sized:
		return "the number of ranks has a flag", typed(slices.Concat([]string{"-np"}, args)...)
	case len(first) > 1:
		if _, err := exec.LookPath(first[0]); err != nil {
			return "", ""
		}
		if strings.ContainsAny(word, "$|&;<>()`*?~\n") { // which a shell reads
			return "a program's name has no such characters, and a shell takes a whole command", typed(slices.Concat([]string{"sh", "-c", word}, rest)...)
		}
		instead = typed() + " " + word
		if len(rest) > 0 {
			instead += " " + launcher.Quote(rest)
		}
		return "a program and its arguments are words of their own, without quotes around them all", instead
	case strings.ContainsRune(word, os.PathSeparator) || strings.Contains(word, "."):
		return "", ""
	}
	if name := programLike(word, os.Getenv("PATH")); name != "" {
		return "not in PATH, but " + name + " is", typed(slices.Concat([]string{name}, rest)...)
	}
	return "", ""
}

// shortDashes writes flags as they are typed. Which of them had two dashes can't be seen any more.
func shortDashes(args []string) []string {
	args = slices.Clone(args)
	for i, a := range args {
		if strings.IndexAny(a, longDashes) != 0 {
			continue
		}
		name := strings.TrimLeft(a, longDashes+"-")
		args[i] = "--" + name
		if len(name) == 1 || name == "np" {
			args[i] = "-" + name
		}
	}
	return args
}

// programLike is the program in PATH whose name was probably mistyped; "" for none. A first letter
// rarely is.
func programLike(word, path string) string {
	var names []string
	if len(word) < 4 { // much is like it
		return ""
	}
	for _, dir := range filepath.SplitList(path) {
		entries, _ := os.ReadDir(dir) // PATH may name folders that don't exist
		for _, e := range entries {
			if e.Name()[0] == word[0] && len(e.Name()) > 3 {
				names = append(names, e.Name())
			}
		}
	}
	name := near.Nearest(word, names, 1+len(word)/8)
	if _, err := exec.LookPath(name); err != nil {
		return ""
	}
	return name
}
