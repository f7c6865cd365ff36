package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/internal/text/near"
	"github.com/gorun-ml/gorun/launcher"
)

// verb is a word that other tools take as a command.
type verb struct {
	words   []string
	instead string // what does that here
	program bool   // people have programs of these names: after a flag they are run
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

// meant is the command that a word in the place of PROGRAM is likely to stand for; "" for none.
// direct says that the word follows gorun at once, where commands stand: only there a typing
// mistake, or a word that may well be a program, counts. A first letter is rarely mistyped, and
// train is not drain. Nor is sleep a mistyped sweep.
func meant(word string, direct bool, commands []string) string {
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

// mistaken refuses a PROGRAM that looks like a wrong command of gorun's, although PATH may have one of
// that name: gorun kill 4711 must not kill the process 4711. A path, or -- before it, says that a
// program is meant.
func (c *command) mistaken(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || cmd.ArgsLenAtDash() == 0 {
		return nil
	}
	if err := c.several(cmd, args); err != nil {
		return err
	}
	word := args[0]
	if c.options.ProgramAt > 0 && len(args) > 1 && (word == "true" || word == "false") && c.options.Command[c.options.ProgramAt-1] == "--resume" {
		return launcher.Usage("--resume " + word + ": its value follows =, and is the run to go on with: type --resume or --resume=RUN")
	}
	if at := c.options.ProgramAt; at > 0 && len(args) > 1 && strings.TrimLeft(c.options.Command[at-1], "-") == "wait" && (patience{new(time.Duration)}).Set(word) == nil {
		return launcher.Usage("--wait " + word + ": its value follows =: type --wait=" + word)
	}
	if strings.ContainsRune(word, os.PathSeparator) || strings.HasSuffix(word, ".go") {
		return c.slipped(cmd, args)
	}
	_, missing := exec.LookPath(word)
	if _, err := os.Stat(word); missing != nil && err == nil {
		return nil // a Go package, or a file that needs ./ before it
	}
	direct := c.options.ProgramAt == 0
	commands := append(commandNames(cmd.Root()), "help")
	instead := meant(word, direct, commands)
	if instead == "" && missing != nil { // nothing could be run: a wider guess does no harm
		instead = near.Nearest(word, commands, 2)
	}
	if instead == "" {
		return c.slipped(cmd, args)
	}
	text := fmt.Sprintf("%s: gorun has no such command: type gorun %s", word, instead)
	if instead == "PROGRAM" {
		text = fmt.Sprintf("%s: gorun has no such command, and starts a program without one: type gorun PROGRAM", word)
		if len(args) > 1 {
			text = fmt.Sprintf("%s: gorun has no such command, and starts a program without one: type %s",
				word, launcher.Quote(slices.Concat([]string{"gorun"}, c.options.Command[:c.options.ProgramAt], args[1:])))
		}
	}
	if missing == nil {
		text += fmt.Sprintf("; to run the program %s, gorun -- %s", word, word)
	}
	return launcher.Usage(text)
}

// commandNames are those that people type.
func commandNames(root *cobra.Command) (names []string) {
	for _, c := range root.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	return names
}
