package infercmd

import (
	"strings"
	"testing"
)

func TestDropControlCharacters(t *testing.T) {
	if got, want := strings.Map(dropControl, "a\x1b]0;b\a\r\u009b\n\tü"), "a]0;b\n\tü"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
