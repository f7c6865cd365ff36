package launcher

import (
	"testing"
	"time"
)

func TestAClockThatLeavesOutPauses(t *testing.T) {
	began := time.Unix(1e9, 0)
	var r awakeClock
	for _, c := range []struct{ at, shows time.Duration }{
		{0, 0},
		{time.Second, time.Second},
		{3 * time.Second, 3 * time.Second},
		{time.Hour, 3 * time.Second}, // the process or its machine was paused
		{time.Hour + 2*time.Second, 5 * time.Second},
		{9 * time.Hour, 5 * time.Second},
	} {
		shown := r.at(began.Add(c.at))
		if got := shown.Sub(began); got != c.shows {
			t.Errorf("after %v it shows %v, want %v", c.at, got, c.shows)
		}
		if wall := r.wall(shown); !wall.Equal(began.Add(c.at)) {
			t.Errorf("after %v it takes that for %v", c.at, wall.Sub(began))
		}
	}
}
