package data

import (
	"slices"
	"strings"
	"testing"
)

func TestClasses(t *testing.T) {
	c, _, err := NewClasses([]string{"b", "a", "b"}, []string{"a", "b"})
	if err != nil || !slices.Equal(c.Values, []float32{1, 0, 1}) {
		t.Errorf("%v %v, want [1 0 1]", c, err)
	}
	if _, bad, err := NewClasses([]string{"b", "x"}, []string{"a", "b"}); bad != 1 || err == nil || !strings.HasPrefix(err.Error(), `"x" is not one of the 2 classes`) {
		t.Errorf("text %d: %v", bad, err)
	}
	if _, _, err := NewClasses(nil, []string{"a", "a"}); err == nil {
		t.Error("two classes of one name")
	}
}

func TestClassNames(t *testing.T) {
	for _, c := range [][2][]string{
		{{"10", "9", "10", "-1"}, {"-1", "9", "10"}},
		{{"10", "9", "x"}, {"10", "9", "x"}},
		{nil, {}},
	} {
		if got := ClassNames(c[0]); !slices.Equal(got, c[1]) {
			t.Errorf("of %q: %q, want %q", c[0], got, c[1])
		}
	}
}
