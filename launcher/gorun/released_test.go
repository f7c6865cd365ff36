package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
)

// Every command and flag of a release must still exist, and take a value if it took one then. testdata/released has
// a list for each release.
func TestReleasedFlags(t *testing.T) {
	var now []string
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		now = append(now, cmd.CommandPath())
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			value := " VALUE"
			if f.NoOptDefVal != "" {
				value = ""
			}
			now = append(now, cmd.CommandPath()+" --"+f.Name+value)
			if f.Shorthand != "" {
				now = append(now, cmd.CommandPath()+" -"+f.Shorthand+value)
			}
		})
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(newRoot(cli.NewEnv()))
	slices.Sort(now)
	if path := os.Getenv("GORUN_FLAGS"); path != "" { // for a new release: docs/design/development.md
		if err := os.WriteFile(path, []byte(strings.Join(now, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	lists, err := filepath.Glob("testdata/released/*/flags.txt")
	if err != nil || len(lists) == 0 {
		t.Fatalf("no lists of flags: %v", err)
	}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		for flag := range strings.FieldsFuncSeq(string(text), func(r rune) bool { return r == '\n' }) {
			if _, found := slices.BinarySearch(now, flag); !found {
				t.Errorf("%s has %q, which is gone", list, flag)
			}
		}
	}
}
