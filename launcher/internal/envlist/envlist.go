// Package envlist searches and combines environments, which are lists of NAME=VALUE strings.
package envlist

import (
	"slices"
	"strings"
)

// Lookup returns a function like os.LookupEnv that searches env.
func Lookup(env []string) func(name string) (string, bool) {
	return func(name string) (value string, ok bool) {
		for _, kv := range env { // the last one counts
			if v, found := strings.CutPrefix(kv, name+"="); found {
				value, ok = v, true
			}
		}
		return value, ok
	}
}

// Merge returns the environment variables in base followed by those in own. A variable in own replaces one of the
// same name in base.
func Merge(base, own []string) []string {
	names := map[string]bool{}
	for _, kv := range own {
		name, _, _ := strings.Cut(kv, "=")
		names[name] = true
	}
	kept := slices.DeleteFunc(slices.Clone(base), func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		return names[name]
	})
	return append(kept, own...)
}

// Select returns the variables in environ that match one of names. A trailing * matches a prefix.
func Select(environ, names []string) []string {
	return slices.DeleteFunc(slices.Clone(environ), func(variable string) bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			begins, many := strings.CutSuffix(name, "*")
			return many && strings.HasPrefix(variable, begins) || strings.HasPrefix(variable, name+"=")
		})
	})
}
