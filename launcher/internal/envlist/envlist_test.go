package envlist

import (
	"slices"
	"testing"
)

func TestMergeReplacesVariables(t *testing.T) {
	got := Merge([]string{"PATH=/bin", "RANK=9", "HOME=/root", "RANK=8"}, []string{"RANK=0", "WORLD_SIZE=4"})
	if want := []string{"PATH=/bin", "HOME=/root", "RANK=0", "WORLD_SIZE=4"}; !slices.Equal(got, want) {
		t.Errorf("environment %q, want %q", got, want)
	}
}

func TestLookupReturnsTheLastValue(t *testing.T) {
	lookup := Lookup([]string{"RANK=1", "RANKS=4", "RANK=2"})
	if got, ok := lookup("RANK"); got != "2" || !ok {
		t.Errorf("RANK is %q, %v, want 2", got, ok)
	}
	if got, ok := lookup("RAN"); ok {
		t.Errorf("RAN is %q, want it unset", got)
	}
}
