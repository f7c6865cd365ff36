package main

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
)

var update = flag.Bool("update", false, "rewrite docs/reference/cli.md")

const referenceIntro = `<!-- Generated from the command by "make generate". Do not edit. -->

# Command reference

This page lists every command and flag of gorun. The same text is printed by ` + "`gorun --help-all` and `gorun COMMAND --help`" + `.
See also the [exit statuses](exit-status.md), the [environment variables](environment.md) and the
[flags of other launchers](#flags-of-other-launchers).

`

// TestCommandReference compares docs/reference/cli.md with the command's help, or rewrites it with -update.
func TestCommandReference(t *testing.T) {
	const path = "../../docs/reference/cli.md"
	want := commandReference(newRoot(cli.NewEnv()))
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is out of date: run make generate", path)
	}
}

// Help describes a default that depends on the machine in words, such as "one per core".
func TestHelpIgnoresCoresAndEnvironment(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	first := commandReference(newRoot(cli.NewEnv()))
	runtime.GOMAXPROCS(128)
	for _, name := range []string{"HOME", "TMPDIR", "USER", "XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR", "XDG_STATE_HOME"} {
		t.Setenv(name, "/elsewhere")
	}
	for line := range strings.Lines(commandReference(newRoot(cli.NewEnv()))) {
		if !strings.Contains(first, line) {
			t.Errorf("this line of the help depends on the machine: %s", line)
		}
	}
}

func commandReference(root *cobra.Command) string {
	root.Flags().VisitAll(func(f *pflag.Flag) { f.Hidden = false }) // as in --help-all
	commands := visibleCommands(root)

	var page strings.Builder
	page.WriteString(referenceIntro + "| Command | Purpose |\n|---|---|\n")
	for _, c := range commands {
		fmt.Fprintf(&page, "| [%s](#%s) | %s |\n", c.CommandPath(), strings.ReplaceAll(c.CommandPath(), " ", "-"), tableCell(c.Short))
	}
	for _, c := range commands {
		fmt.Fprintf(&page, "\n## %s\n\n%s.\n\n```\nUsage: %s\n", c.CommandPath(), tableCell(c.Short), c.UseLine())
		if c.Long != "" {
			fmt.Fprintf(&page, "\n%s\n", strings.TrimSpace(c.Long))
		}
		if c.Example != "" {
			fmt.Fprintf(&page, "\n%s\n", c.Example)
		}
		page.WriteString("```\n" + flagTable(c.LocalFlags()))
	}
	page.WriteString("\n## Flags of other launchers\n\n" +
		"gorun recognizes these flags of torchrun, horovodrun, mpirun and others. It translates them where it can, " +
		"and otherwise exits with the advice in the last column.\n\n" + foreignFlagTable())
	return page.String()
}

func visibleCommands(c *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			all = append(all, visibleCommands(sub)...)
		}
	}
	return all
}

// flagTable converts pflag's own listing, which knows how to print arguments and defaults, to a Markdown table.
func flagTable(flags *pflag.FlagSet) string {
	var rows strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		var single pflag.FlagSet
		single.AddFlag(f)
		name, usage, _ := strings.Cut(strings.TrimSpace(single.FlagUsages()), "  ")
		fmt.Fprintf(&rows, "| `%s` | %s |\n", strings.ReplaceAll(name, "|", `\|`), tableCell(usage))
	})
	if rows.Len() == 0 {
		return ""
	}
	return "\n| Flag | Description |\n|---|---|\n" + rows.String()
}

func foreignFlagTable() string {
	var table strings.Builder
	table.WriteString("| Flag | Launcher | In gorun |\n|---|---|---|\n")
	for _, f := range cmdline.ForeignFlags {
		var names []string
		for _, name := range f.Names {
			dash := "--"
			if len(name) == 1 || name[0] == '-' {
				dash = "-"
			}
			names = append(names, "`"+dash+strings.TrimPrefix(name, "-")+"`")
		}
		effect := "accepted and has no effect"
		switch {
		case f.As != "":
			effect = "same as `--" + f.As + "`"
		case f.Advice != "":
			effect = tableCell(f.Advice)
		}
		if len(f.Same) > 0 {
			effect = "accepted with the value `" + strings.Join(f.Same, "`, `") + "`; otherwise: " + effect
		}
		fmt.Fprintf(&table, "| %s | %s | %s |\n", strings.Join(names, ", "), f.Tools, effect)
	}
	return table.String()
}

// tableCell puts text on one line and escapes the characters that Markdown would interpret.
func tableCell(text string) string {
	return strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`).Replace(strings.Join(strings.Fields(text), " "))
}
