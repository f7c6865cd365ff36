package main

import (
	"errors"
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

// missing returns the features of a release that m does not have.
//
// A type may have another name or package than in the release, as long as programs cannot tell. missing therefore
// first finds each of the release's types in m, and then lists m with the release's names.
func missing(release []string, m *module) []string {
	names := &typeutil.Map{}
	lost := matchByName(release, m, names)
	for {
		l := newListing(m, names)
		gone := slices.DeleteFunc(slices.Clone(release), func(feature string) bool {
			_, ok := l.features[feature]
			return ok
		})
		if !matchByUse(gone, l, lost) {
			return gone
		}
	}
}

// matchByName adds to names the release's types whose names still exist in m, as types or as aliases that forward to
// another type. It returns the names that no longer exist. Two of the release's types never match the same type,
// because merging them would break type switches.
func matchByName(release []string, m *module, names *typeutil.Map) (lost map[string]bool) {
	lost = map[string]bool{}
	for _, feature := range release {
		name, rest, _ := strings.Cut(feature, " ")
		if !strings.HasPrefix(rest, "type") {
			continue
		}
		switch t := m.lookupType(name); {
		case t == nil:
			lost[name] = true
		case names.At(t) == nil || isDeclaredAs(m, t, name):
			names.Set(t, name)
		}
	}
	return lost
}

func isDeclaredAs(m *module, t *types.Named, name string) bool {
	p := t.Obj().Pkg()
	return p != nil && m.shorten(p.Path())+"."+t.Obj().Name() == name
}

// typeName matches the name of one of the module's types in a feature.
var typeName = regexp.MustCompile(`\./[\w./-]*\.[\pL\pN_]+`)

// matchByUse finds lost types by the features that mention them. If a feature that is gone differs from a current one
// only in the names of types, a lost type matches the type that now has its place. matchByUse moves the matches from
// lost to l.names, and reports whether there were any.
func matchByUse(gone []string, l *listing, lost map[string]bool) (found bool) {
	current := map[string][]string{}
	for _, feature := range slices.Sorted(maps.Keys(l.features)) {
		shape, mentioned := splitFeature(feature)
		current[shape] = mentioned
	}
	for _, feature := range gone {
		shape, mentioned := splitFeature(feature)
		if strings.Contains(shape, " implements ") { // a type can have several features of this shape
			continue
		}
		for i, now := range current[shape] {
			was, t := mentioned[i], l.types[now]
			if lost[was] && t != nil && l.names.At(t) == nil && mayRename(was, now) {
				l.names.Set(t, was)
				delete(lost, was)
				found = true
			}
		}
	}
	return found
}

// splitFeature returns a feature without the module's types that it mentions after its subject, and those types.
func splitFeature(feature string) (shape string, mentioned []string) {
	subject, rest, _ := strings.Cut(feature, " ")
	return subject + " " + typeName.ReplaceAllString(rest, "\x00"), typeName.FindAllString(rest, -1)
}

// mayRename reports whether a type may change its name without leaving an alias. An unexported type may. An internal
// type may move with its package, if both keep their names.
func mayRename(from, to string) bool {
	dir, base := splitName(from)
	return !token.IsExported(base) || isInternal(dir) && path.Base(from) == path.Base(to)
}

// applyExceptions returns an error for each feature that is gone without an exception, and for each exception that has
// no reason or no effect. exceptions holds the lines of the file.
func applyExceptions(gone, exceptions []string) error {
	var problems []error
	explained := false
	for _, line := range exceptions {
		switch {
		case strings.HasPrefix(line, "#"):
			explained = true
		case !explained:
			problems = append(problems, fmt.Errorf("exception without a reason: %s", line))
		case !slices.Contains(gone, line):
			problems = append(problems, fmt.Errorf("exception without effect: %s", line))
		}
	}
	gone = slices.DeleteFunc(slices.Clone(gone), func(feature string) bool { return slices.Contains(exceptions, feature) })
	if len(gone) > 0 {
		problems = append(problems, fmt.Errorf("these features are gone; restore them, or add them to exceptions with the reason:\n%s", strings.Join(gone, "\n")))
	}
	return errors.Join(problems...)
}
