package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
	"github.com/gorun-ml/gorun/launcher/machine"
)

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
	for _, name := range []string{"guides/bundles.md", "guides/serving.md", "guides/training.md"} {
		page := docsPage(t, name)
		if strings.Contains(page, "export.Notes") && !strings.Contains(page, "`github.com/gorun-ml/gorun/serving/export`") {
			t.Errorf("docs/%s uses package export and doesn't have its import path", name)
		}
	}
}

// TestForeignersAreForeign finds a row that gorun's own flags hide, or that is there twice.
func TestForeignersAreForeign(t *testing.T) {
	root, seen := newRoot(cli.NewEnv()), map[string]bool{}
	for _, f := range cmdline.ForeignFlags {
		if f.As != "" && root.Flags().Lookup(f.As) == nil {
			t.Errorf("%s: gorun has no --%s", f.Names[0], f.As)
		}
		for _, name := range f.Names {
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
			root := newRoot(cli.NewEnv())
			sub, rest, err := root.Find(cmdline.Normalize(root, words))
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
	root := newRoot(cli.NewEnv())
	if !slices.Contains(cmdline.CommandNames(root), "stop") {
		t.Fatal("there are no commands")
	}
	for _, sub := range root.Commands() {
		check(sub)
	}
}
