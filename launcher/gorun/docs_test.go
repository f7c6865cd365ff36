package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher/machine"
)

func commandPage(t *testing.T) string { return docsPage(t, "guides/launching.md") }

func docsPage(t *testing.T, name string) string {
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// TestDoctorIsDocumented has the quick start show each line that gorun doctor prints.
func TestDoctorIsDocumented(t *testing.T) {
	page := docsPage(t, "tutorials/first-model.md")
	var printed strings.Builder
	if err := (machine.Health{}).Write(&printed, false); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(printed.String()) {
		if label, _, _ := strings.Cut(line, " "); !strings.Contains(page, "\n"+label+" ") {
			t.Errorf("docs/tutorials/first-model.md doesn't have the line %q of gorun doctor", label)
		}
	}
}

// TestExportIsDocumented has each page that uses package export say where it is.
func TestExportIsDocumented(t *testing.T) {
	for _, name := range []string{"guides/serving.md", "guides/training.md"} {
		page := docsPage(t, name)
		if strings.Contains(page, "export.Notes") && !strings.Contains(page, "`github.com/gorun-ml/gorun/serving/export`") {
			t.Errorf("docs/%s uses package export and doesn't have its import path", name)
		}
	}
}

// TestFlagsAreDocumented keeps the tables of docs/guides/launching.md and the flags together.
func TestFlagsAreDocumented(t *testing.T) {
	page := commandPage(t)
	root := (&command{}).root()
	root.Flags().VisitAll(func(f *pflag.Flag) {
		if !strings.Contains(page, "`--"+f.Name) && !strings.Contains(page, ", --"+f.Name) {
			t.Errorf("docs/guides/launching.md doesn't have --%s", f.Name)
		}
	})
	for _, name := range commandNames(root) {
		if !strings.Contains(page, "`gorun "+name) {
			t.Errorf("docs/guides/launching.md doesn't have gorun %s", name)
		}
	}
}

// TestTablesAreWhole finds rows that a blank line parts from their table.
func TestTablesAreWhole(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join("..", "..", "docs", "*", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatal("there are no pages: ", err)
	}
	for _, name := range pages {
		page, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(string(page), "\n")
		for i, line := range lines {
			begins := i == 0 || !strings.HasPrefix(lines[i-1], "|")
			if strings.HasPrefix(line, "| ") && begins && (i+1 == len(lines) || !strings.HasPrefix(lines[i+1], "|--")) {
				t.Errorf("%s:%d: a row without the head of its table", name, i+1)
			}
		}
	}
}

// TestForeignersAreDocumented keeps the table of other launchers' flags as the code has it.
func TestForeignersAreDocumented(t *testing.T) {
	var want strings.Builder
	want.WriteString("| flag | of | gorun |\n|---|---|---|\n")
	for _, f := range foreigners {
		var names []string
		for _, name := range f.names {
			dash := "--"
			if len(name) == 1 || name[0] == '-' {
				dash = "-"
			}
			names = append(names, "`"+dash+strings.TrimPrefix(name, "-")+"`")
		}
		does := "left out"
		switch {
		case f.as != "":
			does = "read as `--" + f.as + "`"
		case f.instead != "":
			does = strings.ReplaceAll(f.instead, "|", `\|`)
		}
		if len(f.same) > 0 {
			does = "left out with `" + strings.Join(f.same, "`, `") + "`; else: " + does
		}
		fmt.Fprintf(&want, "| %s | %s | %s |\n", strings.Join(names, ", "), f.tools, does)
	}
	if !strings.Contains(commandPage(t), want.String()) {
		t.Errorf("docs/guides/launching.md doesn't have this table:\n%s", want.String())
	}
}

// TestForeignersAreForeign finds a row that gorun's own flags hide, or that is there twice.
func TestForeignersAreForeign(t *testing.T) {
	root, seen := (&command{}).root(), map[string]bool{}
	for _, f := range foreigners {
		if f.as != "" && root.Flags().Lookup(f.as) == nil {
			t.Errorf("%s: gorun has no --%s", f.names[0], f.as)
		}
		for _, name := range f.names {
			if seen[name] || root.Flags().Lookup(name) != nil && name != "n" {
				t.Errorf("%s: is there already", name)
			}
			seen[name] = true
		}
	}
}

// TestExamples runs the examples of every command as far as its flags and the number of arguments.
func TestExamples(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		if !c.IsAvailableCommand() || c.Name() == "completion" {
			return
		}
		if !strings.HasPrefix(c.Example, "  gorun ") {
			t.Errorf("%s has no example", c.CommandPath())
		}
		for line := range strings.Lines(c.Example) {
			words := strings.Fields(line)[1:]
			root := (&command{}).root()
			sub, rest, err := root.Find(normalise(root, words))
			if err == nil {
				err = sub.ParseFlags(rest)
			}
			if err == nil {
				err = sub.ValidateArgs(sub.Flags().Args())
			}
			if err != nil && c.Name() != "bench" && c.Name() != "bundle" || !strings.HasPrefix(sub.CommandPath(), c.CommandPath()) {
				t.Errorf("%s: %v", line, err)
			}
		}
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	root := (&command{}).root()
	if !slices.Contains(commandNames(root), "stop") {
		t.Fatal("there are no commands")
	}
	for _, sub := range root.Commands() {
		check(sub)
	}
}
