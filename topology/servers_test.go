package topology

import (
	"slices"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/testutil/approx"
)

// Only servers add, and other ranks exchange one push and one pull with each server.
func TestParameterServers(t *testing.T) {
	for _, c := range []struct {
		w       World
		servers []int
	}{
		{Uniform(2, 2), []int{0}},
		{Uniform(4, 4), []int{0}},
		{Uniform(16, 1), []int{0}},
		{Uniform(8, 8), []int{0, 4}},
		{Uniform(9, 9), []int{0, 3, 6}},
		{Uniform(16, 2), []int{0, 8}},
		{World{Hosts: []int{0, 1, 0, 1, 0, 1}}, []int{0, 1}},
	} {
		for rank, p := range Plans(c.w, ParameterServer) {
			var pushes, pulls []int
			folds := 0
			for _, s := range p.Tracks[0] {
				if s.SendTo != None {
					pushes = append(pushes, s.SendTo)
				}
				if s.Reduce {
					folds++
				} else if s.RecvFrom != None {
					pulls = append(pulls, s.RecvFrom)
				}
			}
			slices.Sort(pushes)
			slices.Sort(pulls)
			if slices.Contains(c.servers, rank) {
				if folds != c.w.Size()-1 {
					t.Errorf("%v: server %d adds %d pushes, want one from each other rank", c.w, rank, folds)
				}
			} else if folds > 0 || !slices.Equal(pushes, c.servers) || !slices.Equal(pulls, c.servers) {
				t.Errorf("%v: rank %d pushes to %v, pulls from %v and adds %d times; the servers are %v",
					c.w, rank, pushes, pulls, folds, c.servers)
			}
		}
	}
}

// The server's link carries the data of every other rank, in and then out.
func TestEstimateOfAParameterServer(t *testing.T) {
	const n, bytes = 4, 64 << 20
	l := Links{Remote: Link{20 * time.Microsecond, 1}, NICGBps: 1} // 1 ns per byte
	got, want := Estimate(Uniform(n, n), ParameterServer, bytes, l), time.Duration(2*(n-1)*bytes)
	if !approx.Equal(float64(got), float64(want), 0.01*float64(want)) {
		t.Errorf("%v, want %v", got, want)
	}
}
