// Command promises lists the incompatible changes between the APIs of two versions of a module. scripts/promises runs
// it as
//
//	go run ./internal/tools/promises RELEASE CURRENT APIDIFF...
//
// RELEASE and CURRENT are archives written by apidiff -m -w, and APIDIFF is the command line that runs apidiff -m.
//
// On its own, apidiff identifies a type of an internal package by its import path and name. Programs cannot see that
// path, but they do see the fields and methods of any internal type that the public API exposes. This command therefore
// treats an internal package that has moved as the same package, and compares the exposed types too.
package main

import (
	"errors"
	"fmt"
	"go/types"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 4 {
		fmt.Fprintln(os.Stderr, "usage: promises RELEASE CURRENT APIDIFF...")
		os.Exit(2)
	}
	if err := compare(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, "promises:", err)
		os.Exit(1)
	}
}

// compare prints the lines of apidiff's report that can affect a program outside the module.
func compare(releaseFile, currentFile string, apidiff []string) error {
	release, err := readAPI(releaseFile, nil)
	if err != nil {
		return err
	}
	current, err := readAPI(currentFile, nil)
	if err != nil {
		return err
	}
	if release, err = readAPI(releaseFile, moves(release, current)); err != nil {
		return err
	}
	exposed := exposedTypes(release)
	maps.DeleteFunc(release.packages, func(path string, _ *types.Package) bool { return isInternal(path) && exposed[path] == nil })

	f, err := os.CreateTemp("", "promises")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(release.write(f), f.Close()); err != nil {
		return err
	}
	cmd := exec.Command(apidiff[0], slices.Concat(apidiff[1:], []string{"-incompatible", "-allow-internal", f.Name(), currentFile})...)
	cmd.Stderr = os.Stderr
	report, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("apidiff: %w", err)
	}
	for line := range strings.Lines(string(report)) {
		if !aboutHiddenName(line, release, exposed) {
			fmt.Print(line)
		}
	}
	return nil
}

// moves maps the old path of each exposed internal package that has moved to its current path. A package has moved if
// its path is gone and exactly one new internal package has the same name and declares one of its exposed types.
// In any other case, apidiff reports the package as removed.
func moves(release, current *api) map[string]string {
	moved := map[string]string{}
	for from, names := range exposedTypes(release) {
		if current.packages[from] != nil {
			continue
		}
		var candidates []string
		for to, p := range current.packages {
			declared := func(name string) bool { return names[name] }
			if isInternal(to) && release.packages[to] == nil && path.Base(to) == path.Base(from) && slices.ContainsFunc(p.Scope().Names(), declared) {
				candidates = append(candidates, to)
			}
		}
		if len(candidates) == 1 {
			moved[from] = candidates[0]
		}
	}
	return moved
}

// subject matches the package and the top-level name in a line such as "- ./internal/x.(*T).M: removed".
var subject = regexp.MustCompile(`^- \.(/[^.: ]+)\.(?:\(\*)?(\w+)`)

// aboutHiddenName reports whether a line of apidiff's report is about an internal name that programs cannot reach.
func aboutHiddenName(line string, release *api, exposed typeNames) bool {
	m := subject.FindStringSubmatch(line)
	if m == nil {
		return false
	}
	pkg, name := release.module+m[1], m[2]
	return isInternal(pkg) && !exposed[pkg][name]
}

func isInternal(importPath string) bool {
	return slices.Contains(strings.Split(importPath, "/"), "internal")
}
