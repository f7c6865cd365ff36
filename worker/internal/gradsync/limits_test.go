package gradsync

import (
	"testing"
	"time"

	"github.com/gorun-ml/gorun/topology"
)

// Bucket sizes grow with the fixed overhead of an all-reduce, and stay within their bounds.
func TestLimitsFollowFromCost(t *testing.T) {
	slow := topology.TenGigabit()
	slow.Remote.Latency = 20 * time.Millisecond
	var last int
	for _, c := range []struct {
		name string
		w    topology.World
		l    topology.Links
	}{
		{"gigabit", topology.Uniform(4, 4), topology.Gigabit()},
		{"10 gigabit", topology.Uniform(4, 4), topology.TenGigabit()},
		{"10 gigabit far away", topology.Uniform(4, 4), slow},
	} {
		got := LimitsFor(c.w, c.l, false)
		t.Logf("%s: first %d KiB, then %d KiB", c.name, got.First>>10, got.Rest>>10)
		if got.Rest < last || got.Rest < minBucket || got.Rest > maxBucket || got.First*firstBucketDivisor != got.Rest {
			t.Errorf("%s: %+v after %d", c.name, got, last)
		}
		if again := LimitsFor(c.w, c.l, false); again != got {
			t.Errorf("%s: %+v, then %+v", c.name, got, again)
		}
		last = got.Rest
	}
	if last != maxBucket {
		t.Errorf("far away: %d, want the most, %d", last, maxBucket)
	}
}
