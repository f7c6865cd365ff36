//go:build linux

package main

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestEveryScriptBelongsToASuite(t *testing.T) {
	repository := os.DirFS(".")
	used := map[string]bool{}
	for _, s := range suites {
		scripts, err := scriptsOf(repository, s)
		if err != nil {
			t.Fatal(err)
		}
		maps.Copy(used, scripts)
	}
	scripts, err := listScripts(repository)
	if err != nil {
		t.Fatal(err)
	}
	for _, script := range scripts {
		// A suite's paths name the files that no command does, such as imported modules and lock files.
		watched := slices.ContainsFunc(suites, func(s suite) bool { return s.watches(script) })
		// Fixture generators check nothing. The Go tests read their committed output.
		if !used[script] && !watched && !strings.HasPrefix(script, "scripts/fixtures/") {
			t.Errorf("no suite runs %s: add a step to internal/tools/ci/suites.go", script)
		}
	}
}

func TestSuitesNameExistingFiles(t *testing.T) {
	for _, s := range suites {
		names := slices.Clone(s.paths)
		for _, step := range s.steps {
			for word := range strings.FieldsSeq(step.command) {
				if strings.HasPrefix(word, "scripts/") {
					names = append(names, word)
				}
			}
		}
		for _, name := range names {
			if _, err := os.Stat(name); err != nil {
				t.Errorf("suite %s: %v", s.name, err)
			}
		}
	}
}

func TestTouchedSuites(t *testing.T) {
	repository := fstest.MapFS{
		"Makefile":          {Data: []byte("lint: ## check\n\tscripts/generated\n\nother:\n\tscripts/wheel\n")},
		"scripts/generated": {},
		"scripts/wheel":     {},
		"scripts/e2e/lease": {Data: []byte("# Like scripts/wheel.\n\"$here/../lib/slurm\" up\n")},
		"scripts/lib/slurm": {Data: []byte(". scripts/hosts\n")},
		"scripts/hosts":     {Data: []byte("scripts/lib/slurm down\n")},
	}
	suites := []suite{
		{name: "gate", paths: []string{"worker"}},
		{name: "code", paths: []string{"worker", "README.md"}, steps: []step{{command: "make lint"}}},
		{name: "jobs", paths: []string{"worker/dist", "docs/tutorials"}, steps: []step{{command: "scripts/e2e/lease --short"}}},
	}
	for file, want := range map[string]string{
		"worker/step.go":                "code",
		"worker/dist/job.go":            "code jobs",
		"workers/step.go":               "",
		"worker/README.md":              "",
		"README.md":                     "code",
		"docs/tutorials/first-model.md": "jobs",
		"scripts/generated":             "code",
		"scripts/hosts":                 "jobs",
		"scripts/wheel":                 "",
	} {
		got, err := touchedSuites(repository, suites, []string{file})
		if err != nil || strings.Join(got, " ") != want {
			t.Errorf("%s touches %q, error %v; want %q", file, got, err, want)
		}
	}
}

func TestSelectSteps(t *testing.T) {
	suites := []suite{
		{name: "gate", steps: []step{{name: "lint"}, {name: "test"}}},
		{name: "race", steps: []step{{name: "test"}}},
	}
	for args, want := range map[string]string{
		"":               "gate/lint gate/test",
		"all":            "gate/lint gate/test race/test",
		"race gate/lint": "race/test gate/lint",
		"race test":      `there is no suite or step "test": .ci/run list shows them`,
		"changed":        "changed needs one commit to compare with, as in .ci/run changed origin/main",
	} {
		steps, err := selectSteps(suites, strings.Fields(args))
		var got []string
		for _, s := range steps {
			got = append(got, s.name)
		}
		if err != nil {
			got = append(got, err.Error())
		}
		if strings.Join(got, " ") != want {
			t.Errorf(".ci/run %s: got %q, want %q", args, got, want)
		}
	}
}
