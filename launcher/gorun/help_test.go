package main

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/gorun-ml/gorun/launcher/internal/cli"
	"github.com/gorun-ml/gorun/launcher/internal/cli/cmdline"
)

const helpGroupsFile = "launcher/internal/cli/runcmd/help_groups.go"

func TestHelpGroupsEveryCommand(t *testing.T) {
	for _, flag := range []string{"--help", "--help-all"} {
		help := helpText(t, flag)
		for _, c := range newRoot(cli.NewEnv()).Commands() {
			if n := strings.Count(help, "\n  "+c.Name()+" "); c.IsAvailableCommand() && n != 1 {
				t.Errorf("gorun %s lists the command %s %d times: put it in one group in %s", flag, c.Name(), n, helpGroupsFile)
			}
		}
	}
}

func TestHelpGroupsEveryFlag(t *testing.T) {
	help := helpText(t, "--help-all")
	newRoot(cli.NewEnv()).Flags().VisitAll(func(f *pflag.Flag) {
		line := regexp.MustCompile(`(?m)^  (-\w,|   ) --` + f.Name + `[ \[]`)
		if n := len(line.FindAllString(help, -1)); n != 1 {
			t.Errorf("gorun --help-all lists --%s %d times: put it in one group in %s", f.Name, n, helpGroupsFile)
		}
	})
}

func TestHelpFitsScreenWidth(t *testing.T) {
	for line := range strings.SplitSeq(helpText(t, "--help"), "\n") {
		if n := utf8.RuneCountInString(line); n > cmdline.ScreenWidth {
			t.Errorf("%d columns, want at most %d: %s", n, cmdline.ScreenWidth, line)
		}
	}
}

// helpText returns what gorun prints when flag is its only argument.
func helpText(t *testing.T, flag string) string {
	t.Helper()
	var out strings.Builder
	root := newRoot(cli.NewEnv())
	root.SetOut(&out)
	root.SetArgs([]string{flag})
	if err := root.Execute(); err != nil {
		t.Fatalf("gorun %s: %v", flag, err)
	}
	return out.String()
}
