package build

import (
	"strings"
	"testing"
)

// The output of go build -v is split into a progress line and error text.
func TestBuilding(t *testing.T) {
	b := buildState{name: "examples/mnist", done: map[string]bool{}}
	b.stale = map[string]bool{}
	if got := b.line(); got != "building examples/mnist: linking" {
		t.Errorf("with all packages cached: %q", got)
	}
	b.stale = nil
	if got := b.line(); got != "" {
		t.Errorf("before anything was done: %q", got)
	}
	for _, c := range []struct{ output, line string }{
		{"go: downloading gorgonia.org/tensor v0.9.24\n", "0 packages · downloading gorgonia.org/tensor v0.9.24"},
		{"internal/goos\n", "1 package · compiling internal/goos"},
		{"net/http\n", "2 packages · compiling net/http"},
		{"# example.org/line\n", "2 packages · compiling net/http"},
		{"./train.go:3:14: undefined: nothing\n", "2 packages · compiling net/http"},
		{"command-line-arguments\n", "3 packages · compiling command-line-arguments"},
	} {
		b.parse(c.output)
		if want := "building examples/mnist: " + c.line; b.line() != want {
			t.Errorf("after %q: %q, want %q", strings.TrimSpace(c.output), b.line(), want)
		}
	}
	// Two of the three packages were compiled before go list ran.
	b.stale = map[string]bool{"command-line-arguments": true, "example.org/late": true}
	if got := b.line(); !strings.Contains(got, ": 3 of 4 packages ·") {
		t.Errorf("%q, want 3 of 4 packages", got)
	}
	if want := "# example.org/line\n./train.go:3:14: undefined: nothing\n"; b.errText.String() != want {
		t.Errorf("the error text is %q, want %q", b.errText.String(), want)
	}
}
