package launcher

import (
	"regexp"
	"strings"
)

// untidyLines match go build's errors for a module that is missing from go.mod or go.sum. They leave out the go get
// command that go build suggests. That command fails for a module that is replaced by a directory, and it names
// only one of possibly many missing packages.
var untidyLines = []*regexp.Regexp{
	regexp.MustCompile(`(missing go\.sum entry .*?)(?: \(imported by .*\))?; to add`),
	regexp.MustCompile(`(no required module provides package \S+); to add`),
	regexp.MustCompile(`(module \S+ provides package \S+ and is replaced but not required); to add`),
	regexp.MustCompile(`(updates to go\.mod needed)`),
}

// untidy returns the first error in go build's output, said, that go mod tidy would fix. It returns "" if there is
// none.
func untidy(said string) string {
	for line := range strings.Lines(said) {
		for _, pattern := range untidyLines {
			if found := pattern.FindStringSubmatch(line); found != nil {
				return found[1]
			}
		}
	}
	return ""
}

// where returns " in DIR" if go commands must run in another directory, and "" otherwise.
func (t target) where() string {
	if t.dir == "" {
		return ""
	}
	return " in " + t.dir
}
