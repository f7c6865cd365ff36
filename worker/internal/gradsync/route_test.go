package gradsync

import (
	"slices"
	"testing"

	"github.com/gorun-ml/gorun/topology"
)

func TestFitsPeerAccess(t *testing.T) {
	for _, c := range []struct {
		hosts []int
		want  bool
	}{
		{[]int{0}, false},
		{[]int{0, 0}, true},
		{[]int{0, 1}, false},
		{[]int{0, 0, 1}, false},
		{[]int{0, 1, 1, 0}, true},
		{make([]int, 8), true},
		{make([]int, 9), false},
	} {
		if got := FitsPeerAccess(topology.World{Hosts: c.hosts}); got != c.want {
			t.Errorf("FitsPeerAccess(%v) = %v, want %v", c.hosts, got, c.want)
		}
	}
}

func TestRails(t *testing.T) {
	w := topology.World{Hosts: []int{0, 1, 1, 2, 0, 2}}
	for rank, want := range [][2][]int{
		{{0, 4}, {0, 1, 3}},
		{{1, 2}, {0, 1, 3}},
		{{1, 2}, {4, 2, 5}},
		{{3, 5}, {0, 1, 3}},
		{{0, 4}, {4, 2, 5}},
		{{3, 5}, {4, 2, 5}},
	} {
		if host, rail := hostAndRail(w, rank); !slices.Equal(host, want[0]) || !slices.Equal(rail, want[1]) {
			t.Errorf("rank %d: host %v and rail %v, want %v", rank, host, rail, want)
		}
	}
}
