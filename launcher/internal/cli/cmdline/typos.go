package cmdline

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/text/near"
	"github.com/gorun-ml/gorun/launcher/words"
)

// longDashes are the characters that web pages and word processors substitute for a flag's leading hyphen.
const longDashes = "\u2010\u2011\u2012\u2013\u2014\u2015\u2212"

// checkSingleProgram rejects mpirun's multi-program syntax, PROGRAM : -np N PROGRAM, in which the first program
// would receive the rest as arguments.
func checkSingleProgram(cmd *cobra.Command, before, args []string) error {
	for i, a := range args {
		if a != ":" || i == 0 || i+1 == len(args) {
			continue
		}
		next := args[i+1]
		if _, foreign := foreignNamed(next); !strings.HasPrefix(next, "-") || !foreign && !definesFlag(cmd, Normalize(cmd, args[i+1:])[0]) {
			continue
		}
		return words.Refuse("%q before %s is mpirun's syntax for a second program, but gorun runs only one; "+
			"use a program that branches on RANK or, to pass these arguments to %s, use %s",
			a, next, args[0], words.Quote(slices.Concat([]string{"gorun"}, before, []string{"--"}, args)))
	}
	return nil
}

// checkProgramTypo returns a usage error with a corrected command line if the PROGRAM argument does not exist. It
// returns nil if it cannot guess what the user meant.
func checkProgramTypo(cmd *cobra.Command, before, args []string) error {
	why, instead := guessCommand(before, args, cmd.Flags().Changed("np"))
	if instead == "" {
		return nil
	}
	return words.Refuse("%s: %s; try %s", args[0], why, instead)
}

// guessCommand diagnoses a PROGRAM argument, args[0], that is not a file or a program in PATH. It returns the
// likely mistake and a corrected command line, or empty strings if it has no guess. before holds the gorun flags
// that precede PROGRAM, and sized is whether they include -np.
func guessCommand(before, args []string, sized bool) (why, instead string) {
	word, rest := args[0], args[1:]
	if _, err := os.Stat(word); err == nil {
		return "", ""
	}
	if _, err := exec.LookPath(word); err == nil {
		return "", ""
	}
	typed := func(args ...string) string { return words.Quote(slices.Concat([]string{"gorun"}, before, args)) }
	first := strings.Fields(word + " ")
	switch {
	case strings.IndexAny(word, longDashes) == 0:
		return "starts with a typographic dash, as if copied from a web page", typed(shortDashes(args)...)
	case isNumber(word) && len(rest) > 0 && !sized:
		return "the number of ranks needs the flag -np", typed(slices.Concat([]string{"-np"}, args)...)
	case len(first) > 1:
		if _, err := exec.LookPath(first[0]); err != nil {
			return "", ""
		}
		if strings.ContainsAny(word, "$|&;<>()`*?~\n") { // shell metacharacters
			return "this is a shell command, not a program name", typed(slices.Concat([]string{"sh", "-c", word}, rest)...)
		}
		instead = typed() + " " + word
		if len(rest) > 0 {
			instead += " " + words.Quote(rest)
		}
		return "the program and its arguments must not be quoted as one word", instead
	case strings.ContainsRune(word, os.PathSeparator) || strings.Contains(word, "."):
		return "", ""
	}
	if name := similarProgram(word, os.Getenv("PATH")); name != "" {
		return "not in PATH, but " + name + " is", typed(slices.Concat([]string{name}, rest)...)
	}
	return "", ""
}

// shortDashes replaces typographic dashes with hyphens. The original number of hyphens is lost, so it is guessed
// from the flag's name.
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

// similarProgram returns the program in PATH that word is probably a typo of, or "". It assumes that the first letter
// is correct.
func similarProgram(word, path string) string {
	var names []string
	if len(word) < 4 { // too many names resemble a short word
		return ""
	}
	for _, dir := range filepath.SplitList(path) {
		entries, _ := os.ReadDir(dir) // PATH may list directories that don't exist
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
