package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"text/tabwriter"
)

// selectSteps returns the steps that the arguments name, with their full names, SUITE/STEP.
func selectSteps(suites []suite, args []string) (steps []step, err error) {
	switch {
	case len(args) == 0:
		args = []string{"gate"}
	case args[0] == "changed":
		if len(args) != 2 {
			return nil, errors.New("changed needs one commit to compare with, as in .ci/run changed origin/main")
		}
		files, err := listChangedFiles(args[1])
		if err != nil {
			return nil, err
		}
		if args, err = touchedSuites(os.DirFS("."), suites, files); err != nil {
			return nil, err
		}
	}
	for _, arg := range args {
		before := len(steps)
		for _, s := range suites {
			for _, step := range s.steps {
				step.name = s.name + "/" + step.name
				if arg == "all" || arg == s.name || arg == step.name {
					steps = append(steps, step)
				}
			}
		}
		if len(steps) == before {
			return nil, fmt.Errorf("there is no suite or step %q: .ci/run list shows them", arg)
		}
	}
	return steps, nil
}

// listChangedFiles returns the files that differ from the last commit that HEAD shares with base, including
// uncommitted and new files. A moved file is listed under both names.
func listChangedFiles(base string) (files []string, err error) {
	for _, args := range [][]string{
		{"diff", "-z", "--name-only", "--no-renames", "--merge-base", "--end-of-options", base, "--"},
		{"ls-files", "-z", "--others", "--exclude-standard"},
	} {
		out, err := exec.Command("git", args...).Output()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok {
			line, _, _ := strings.Cut(string(exit.Stderr), "\n")
			err = errors.New(line)
		}
		if err != nil {
			return nil, fmt.Errorf("listing the changes since %s: %w", base, err)
		}
		files = append(files, strings.FieldsFunc(string(out), func(r rune) bool { return r == 0 })...)
	}
	return files, nil
}

// touchedSuites returns the names of the suites that watch one of the files or run it as a script. The gate is left
// out, because every change runs it.
func touchedSuites(repository fs.FS, suites []suite, files []string) (names []string, err error) {
	for _, s := range suites {
		scripts, err := scriptsOf(repository, s)
		if err != nil {
			return nil, err
		}
		touches := func(file string) bool { return scripts[file] || s.watches(file) }
		if s.name != "gate" && slices.ContainsFunc(files, touches) {
			names = append(names, s.name)
		}
	}
	return names, nil
}

// watches reports whether one of the suite's paths is the file or a directory that contains it. A Markdown file
// counts only if it is listed itself, or its directory is below docs.
func (s suite) watches(file string) bool {
	return slices.ContainsFunc(s.paths, func(watched string) bool {
		isManual := path.Ext(file) == ".md" && !strings.HasPrefix(watched, "docs/")
		return file == watched || strings.HasPrefix(file, watched+"/") && !isManual
	})
}

func printSuites(out io.Writer, suites []suite) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, s := range suites {
		fmt.Fprintf(table, "%s: %s\n", s.name, s.purpose)
		for _, step := range s.steps {
			fmt.Fprintf(table, "  %s/%s\t%s\n", s.name, step.name, step.command)
		}
	}
	table.Flush()
}
