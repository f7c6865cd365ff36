package build

import "testing"

func TestUntidy(t *testing.T) {
	for output, want := range map[string]string{
		"go: updates to go.mod needed; to update it:\n\tgo mod tidy\n":                                                                                         "updates to go.mod needed",
		"a.go:2:8: no required module provides package example.com/b/c; to add it:\n\tgo get example.com/b/c\n":                                                "no required module provides package example.com/b/c",
		"a.go:2:8: module example.com/b provides package example.com/b/c and is replaced but not required; to add it:\n\tgo get example.com/b\n":               "module example.com/b provides package example.com/b/c and is replaced but not required",
		"../b/b.go:9:2: missing go.sum entry for module providing package example.com/d (imported by example.com/b); to add:\n\tgo get example.com/b@v0.0.0\n": "missing go.sum entry for module providing package example.com/d",
		"go: example.com/d@v1.0.0: missing go.sum entry for go.mod file; to add it:\n\tgo mod download example.com/d\n":                                        "missing go.sum entry for go.mod file",

		// go mod tidy does not fix these.
		"a.go:2:8: no required module provides package example.com/b: go.mod file not found in current directory or any parent directory; see 'go help modules'\n": "",
		"a.go:2:8: package nosuch is not in std (/usr/lib/go/src/nosuch)\n":                                                                                        "",
		"./a.go:5:2: undefined: b\n": "",
		"":                           "",
	} {
		if got := untidy(output); got != want {
			t.Errorf("%q: %q, want %q", output, got, want)
		}
	}
}
