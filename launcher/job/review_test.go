package job

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/gorun-ml/gorun/internal/rendezvous"
)

// spaceReviews makes a small job postpone its reviews as one with 10,240 processes does, in a third of the random
// schedules.
func spaceReviews(j *Job, seed uint64) {
	if seed%3 == 2 {
		j.reviews.least = 10240 * reviewPerProcess
	}
}

func TestALargeJobReviewsABurstOfEventsOnce(t *testing.T) {
	const np = 1000
	p := newPlay(t, func(r *Rules) { r.NP = np }).wait(time.Second)
	p.did = nil
	for slot := range np {
		p.tell(Registered{rendezvous.Member{ID: memberID(slot, 1), Host: "h", Addr: fmt.Sprint(slot)}})
	}
	if p.want().wait(np * reviewPerProcess); p.job.gen.ID != 1 {
		t.Fatalf("generation %d after all ranks have registered, want 1", p.job.gen.ID)
	}
	p.wait(time.Second).did = nil
	p.tell(Exited{"7.1", killed}).want("start 7.2") // without waiting
}

// Allocated memory stands in for CPU time here, because it doesn't depend on the machine or its load.
func TestTheCostOfAJobIsLinearInItsRanks(t *testing.T) {
	cost := func(np int) float64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		p := newPlay(t, func(r *Rules) {
			r.NP, r.Joins = np, true
			for slot := range np {
				r.Placed = append(r.Placed, slot/8)
			}
			for host := range np / 8 {
				r.Sites, r.Capacity = append(r.Sites, fmt.Sprint("h", host)), append(r.Capacity, 8)
			}
		})
		for slot := range np {
			p.register(memberID(slot, 1))
		}
		p.wait(time.Second).exit("0.1", killed).wait(time.Second).register("0.2").wait(time.Second)
		members := p.job.gen.Members
		for _, m := range members {
			p.finish(2, m.ID)
		}
		p.wait(time.Second)
		for _, m := range members {
			p.exit(m.ID, Ending{})
		}
		if v := p.wait(time.Second).job.Verdict(p.now); !p.job.Ended() || !v.OK || v.Generations != 2 {
			t.Fatalf("%d ranks: verdict %+v, want a success in 2 generations", np, v)
		}
		runtime.ReadMemStats(&after)
		return float64(after.TotalAlloc - before.TotalAlloc)
	}
	if small, large := cost(1024), cost(2048); large > 2.3*small {
		t.Errorf("1,024 ranks allocate %.0f bytes and 2,048 ranks %.0f, want at most 2.3 times as many", small, large)
	}
}
