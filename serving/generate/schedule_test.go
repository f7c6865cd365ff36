package generate

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestSchedule(t *testing.T) {
	l := limits{streams: 3, chunk: 10, pages: 5}
	for name, c := range map[string]struct {
		requests []progress
		want     []int
	}{
		"a long prompt stalls nobody":      {[]progress{{100, 0}, {8, 7}}, []int{10, 1}},
		"a short prompt passes a long one": {[]progress{{100, 0}, {3, 0}}, []int{7, 3}},
		"a follower takes no share":        {[]progress{{100, 0}, {0, 0}, {100, 0}}, []int{5, 0, 5}},
		"a fourth request waits":           {[]progress{{2, 1}, {2, 1}, {2, 1}, {2, 0}}, []int{1, 1, 1}},
		"the youngest gives up its pages":  {[]progress{{193, 192}, {65, 64}}, []int{1}},
		"nobody passes one that waits":     {[]progress{{193, 192}, {65, 0}, {1, 0}}, []int{1}},
	} {
		if got := schedule(nil, c.requests[:admitted(c.requests, l)], l); !slices.Equal(got, c.want) {
			t.Errorf("%s: rows %v, want %v", name, got, c.want)
		}
	}
}

func TestScheduleKeepsItsLimits(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		l := limits{streams: 1 + r.IntN(8), chunk: 1 + r.IntN(9), pages: 4 + r.IntN(20)}
		requests := make([]progress, 1+r.IntN(12))
		for i := range requests {
			known := 1 + r.IntN(4*pageTokens)
			requests[i] = progress{known, max(0, known-1-r.IntN(2)*r.IntN(300))}
		}
		rows, sum, pages := schedule(nil, requests[:admitted(requests, l)], l), 0, 0
		for i, n := range rows {
			sum, pages = sum+n, pages+pagesFor(requests[i].cached+n)
			if open := requests[i].known - requests[i].cached; n > open || (open == 1 || i == 0) && n == 0 {
				t.Fatalf("%v under %+v: request %d gets %d rows", requests, l, i, n)
			}
		}
		if len(rows) == 0 || len(rows) > l.streams || sum > l.streams+l.chunk || pages > l.pages {
			t.Fatalf("%v under %+v: rows %v", requests, l, rows)
		}
	}
}
