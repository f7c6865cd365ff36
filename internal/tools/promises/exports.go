package main

import (
	"errors"
	"fmt"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// unreleasedFile lists the names that implementation packages may export although no release has them.
const unreleasedFile = "internal/tools/promises/unreleased.txt"

// checkExports checks that the implementation packages of m export nothing new since the releases in dirs.
func checkExports(m *module, dirs []string) error {
	overview, err := os.ReadFile(overviewFile)
	if err != nil {
		return err
	}
	unreleased, err := os.ReadFile(unreleasedFile)
	if err != nil {
		return err
	}
	var released []string
	for _, dir := range dirs {
		listing, err := os.ReadFile(filepath.Join(dir, "api.txt"))
		if err != nil {
			return err
		}
		released = append(released, lines(listing)...)
	}
	added := newExports(released, list(m), parseOverview(overview, m.path)[implementation])
	return refuseExports(added, lines(unreleased))
}

// newExports returns the names that the packages in dirs export in the current listing, but not in the released one.
// It compares names only, because a feature's text also changes when a type that it mentions moves.
func newExports(released, current, dirs []string) []string {
	old := exportedNames(released, dirs)
	return slices.DeleteFunc(exportedNames(current, dirs), func(name string) bool { return slices.Contains(old, name) })
}

// featureName captures a feature's directory, its subject's name, and the field or method if there is one.
var featureName = regexp.MustCompile(`^\./(\S+)\.(\S+) (?:(?:promoted |pointer )?(?:field|method) ([\pL\pN_]+))?`)

// exportedNames returns the sorted names, such as "./p.T" and "./p.T.Field", that features state for the packages in dirs.
func exportedNames(features, dirs []string) (names []string) {
	for _, feature := range features {
		match := featureName.FindStringSubmatch(feature)
		if match == nil {
			continue
		}
		dir, name, member := match[1], match[2], match[3]
		if slices.Contains(dirs, dir) && token.IsExported(name) {
			names = append(names, strings.TrimSuffix("./"+dir+"."+name+"."+member, "."))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// refuseExports returns an error for each added name that is not allowed, and for each allowed name that was not added.
// allowed holds the lines of unreleasedFile.
func refuseExports(added, allowed []string) error {
	var problems []error
	for _, name := range added {
		if !slices.Contains(allowed, name) {
			problems = append(problems, fmt.Errorf("%s is a new export of an implementation package: unexport it, or move it to an internal package", name))
		}
	}
	for _, line := range allowed {
		if !strings.HasPrefix(line, "#") && !slices.Contains(added, line) {
			problems = append(problems, fmt.Errorf("%s is not a new export: remove it from %s", line, unreleasedFile))
		}
	}
	return errors.Join(problems...)
}
