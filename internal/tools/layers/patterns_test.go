package layers

import (
	"path"
	"slices"
	"strings"
	"testing"
)

// patterns is a set of directories, relative to the module root. As in the go command, "a" is one directory and "a/..."
// includes its subdirectories. As in the shell, "a/{b,c}" stands for "a/b" and "a/c".
type patterns []string

// testHelpers is the pattern for every directory whose name ends in "test", and its subdirectories.
const testHelpers = "*test/..."

// match reports whether dir is in the set.
func (p patterns) match(dir string) bool {
	return slices.ContainsFunc(covering(dir), p.has)
}

// has reports whether p lists a pattern, which must have no braces.
func (p patterns) has(pattern string) bool {
	return slices.Contains(p.expand(), pattern)
}

// expand returns p without braces. A pattern can have one pair of them.
func (p patterns) expand() []string {
	var all []string
	for _, pattern := range p {
		before, rest, _ := strings.Cut(pattern, "{")
		choices, after, _ := strings.Cut(rest, "}")
		for choice := range strings.SplitSeq(choices, ",") {
			all = append(all, before+choice+after)
		}
	}
	return all
}

// covering returns all patterns that match dir, from the most specific to the least.
func covering(dir string) []string {
	all := []string{dir}
	for ; dir != "."; dir = path.Dir(dir) {
		all = append(all, dir+"/...")
		if strings.HasSuffix(dir, "test") {
			all = append(all, testHelpers)
		}
	}
	return all
}

func TestPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, dir string
		want         bool
	}{
		{"a", "a", true},
		{"a", "a/b", false},
		{"a/...", "a", true},
		{"a/...", "a/b/c", true},
		{"a/...", "ab", false},
		{"a/{b,c}", "a/c", true},
		{"a/{b,c}", "a", false},
		{"{a,b}/...", "b/c", true},
		{testHelpers, "a/atest", true},
		{testHelpers, "a/atest/b", true},
		{testHelpers, "a/testing", false},
	} {
		if got := (patterns{c.pattern}).match(c.dir); got != c.want {
			t.Errorf("%s matches %s: %t, want %t", c.pattern, c.dir, got, c.want)
		}
	}
}
