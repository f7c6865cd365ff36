package cmdline

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/text/near"
	"github.com/gorun-ml/gorun/launcher/words"
)

// A verb maps subcommands of other tools, such as "kill" or "status", to the gorun command to suggest when a user
// types one.
type verb struct {
	words   []string
	instead string // the gorun equivalent
	program bool   // the words could also name a program, so they are run as one if they follow a flag
}

var verbs = []verb{
	{words: []string{"run", "start", "exec"}, instead: "PROGRAM"},
	{words: []string{"launch", "submit", "train", "fit"}, instead: "PROGRAM", program: true},
	{words: []string{"kill", "cancel"}, instead: "stop JOB"},
	{words: []string{"abort", "terminate", "delete", "rm"}, instead: "stop JOB", program: true},
	{words: []string{"status", "list"}, instead: "ps"},
	{words: []string{"top", "ls", "jobs", "queue"}, instead: "ps", program: true},
	{words: []string{"tail", "watch"}, instead: "logs -f JOB", program: true},
	{words: []string{"describe", "inspect"}, instead: "explain JOB", program: true},
	{words: []string{"nodes"}, instead: "hosts", program: true},
	{words: []string{"resume", "restart", "continue"}, instead: "--checkpoint DIR --resume PROGRAM", program: true},
	{words: []string{"scale"}, instead: "resize JOB N", program: true},
}

// LikelyCommand returns the gorun subcommand that the user probably meant by typing word in place of PROGRAM, or ""
// if there is none. It recognizes the subcommands of other tools (see verbs), and typos.
//
// direct is true if word immediately follows "gorun", where subcommands go. If it is false, typos are not
// considered, and neither are words that could also be program names. A typo must have the right first letter, so
// that "train" is not mistaken for "drain". The program "sleep" is never taken for a typo of "sweep".
func LikelyCommand(word string, direct bool, commands []string) string {
	for _, v := range verbs {
		if slices.Contains(v.words, word) && (direct || !v.program) {
			return v.instead
		}
	}
	if !direct || word == "" || word == "sleep" {
		return ""
	}
	alike := slices.DeleteFunc(slices.Clone(commands), func(name string) bool { return name[0] != word[0] })
	return near.Nearest(word, alike, 1)
}

// CheckProgram returns a usage error if args, which are PROGRAM and its arguments, look like a typing mistake. before
// holds the part of the command line that precedes them.
//
// A PROGRAM that looks like a mistaken gorun subcommand is rejected even if PATH has a program of that name: "gorun
// kill 4711" must not kill process 4711. Giving a path, or a preceding "--", marks the word as a program.
func CheckProgram(cmd *cobra.Command, before, args []string) error {
	if len(args) == 0 || cmd.ArgsLenAtDash() == 0 {
		return nil
	}
	if err := checkSingleProgram(cmd, before, args); err != nil {
		return err
	}
	word := args[0]
	if len(before) > 0 && len(args) > 1 && (word == "true" || word == "false") && before[len(before)-1] == "--resume" {
		return words.Refuse("--resume %s: the value is the run to resume and must follow =; use --resume or --resume=RUN", word)
	}
	if len(before) > 0 && len(args) > 1 && strings.TrimLeft(before[len(before)-1], "-") == "wait" &&
		(positiveDuration{duration{new(time.Duration)}}).Set(word) == nil {
		return words.Refuse("--wait %s: the value must follow =; use --wait=%[1]s", word)
	}
	if strings.ContainsRune(word, os.PathSeparator) || strings.HasSuffix(word, ".go") {
		return checkProgramTypo(cmd, before, args)
	}
	_, missing := exec.LookPath(word)
	if _, err := os.Stat(word); missing != nil && err == nil {
		return nil // a Go package, or a file that needs a ./ prefix
	}
	direct := len(before) == 0
	commands := append(CommandNames(cmd.Root()), "help")
	instead := LikelyCommand(word, direct, commands)
	if instead == "" && missing != nil { // there is no such program, so a looser guess does no harm
		instead = near.Nearest(word, commands, 2)
	}
	if instead == "" {
		return checkProgramTypo(cmd, before, args)
	}
	text := fmt.Sprintf("%s: unknown command; did you mean gorun %s?", word, instead)
	if instead == "PROGRAM" {
		text = fmt.Sprintf("%s: unknown command; no subcommand is needed to start a program: use gorun PROGRAM", word)
		if len(args) > 1 {
			text = fmt.Sprintf("%s: unknown command; no subcommand is needed to start a program: use %s",
				word, words.Quote(slices.Concat([]string{"gorun"}, before, args[1:])))
		}
	}
	if missing == nil {
		text += fmt.Sprintf(" (to run the program %s, use gorun -- %s)", word, word)
	}
	return words.Refuse("%s", text)
}

// CommandNames returns the names of the visible subcommands.
func CommandNames(root *cobra.Command) (names []string) {
	for _, c := range root.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	return names
}
